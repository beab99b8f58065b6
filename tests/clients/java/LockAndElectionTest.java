import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.Lock;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.election.LeaderKey;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.election.NoLeaderException;
import io.etcd.jetcd.election.NotLeaderException;
import io.etcd.jetcd.options.GetOption;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests the server's Lock and Election services. */
@Timeout(60)
class LockAndElectionTest {
    /** Status code of a denied call. etcd reports errors of these services as UNKNOWN. */
    private static final ErrorCode DENIED = Members.IS_ETCD ? ErrorCode.UNKNOWN : ErrorCode.PERMISSION_DENIED;

    private static Client alice;
    private static Client bob;

    @BeforeAll
    static void logIn() throws Exception {
        alice = Members.logIn("alice");
        bob = Members.logIn("bob");
    }

    @AfterAll
    static void close() {
        alice.close();
        bob.close();
    }

    private static ByteSequence bytes(String text) {
        return Members.bytes(text);
    }

    private static long lease(Client client) throws Exception {
        return client.getLeaseClient().grant(600).get().getID();
    }

    private static long queueLength(ByteSequence name) throws Exception {
        GetOption all = GetOption.builder().isPrefix(true).withCountOnly(true).build();
        return alice.getKVClient().get(name, all).get().getCount();
    }

    @Test
    void lock() throws Exception {
        Lock locks = alice.getLockClient();
        ByteSequence name = bytes("app/door");
        long lease = lease(alice);
        ByteSequence held = locks.lock(name, lease).get().getKey();
        assertEquals("app/door/" + Long.toHexString(lease), held.toString());
        CompletableFuture<ByteSequence> next = locks.lock(name, lease(alice)).thenApply(response -> response.getKey());
        while (queueLength(name) < 2) {
            Thread.onSpinWait();
        }
        assertFalse(next.isDone());
        locks.unlock(held).get();
        locks.unlock(next.get()).get();
        assertEquals(0, queueLength(name));
    }

    @Test
    void election() throws Exception {
        Election elections = alice.getElectionClient();
        ByteSequence name = bytes("app/leader");
        assertInstanceOf(NoLeaderException.class,
                assertThrows(ExecutionException.class, elections.leader(name)::get).getCause());
        LeaderKey first = elections.campaign(name, lease(alice), bytes("first")).get().getLeader();
        BlockingQueue<String> leaders = new LinkedBlockingQueue<>();
        elections.observe(name, new Election.Listener() {
            @Override
            public void onNext(LeaderResponse response) {
                leaders.add(response.getKv().getValue().toString());
            }

            @Override
            public void onError(Throwable error) {
                leaders.add(error.toString());
            }

            @Override
            public void onCompleted() {
                leaders.add("stream completed");
            }
        });
        assertEquals("first", leaders.take());
        elections.proclaim(first, bytes("still first")).get();
        assertEquals("still first", leaders.take());
        CompletableFuture<LeaderKey> second =
                elections.campaign(name, lease(alice), bytes("second")).thenApply(response -> response.getLeader());
        while (queueLength(name) < 2) {
            Thread.onSpinWait();
        }
        elections.resign(first).get();
        assertEquals("second", leaders.take());
        assertEquals("second", elections.leader(name).get().getKv().getValue().toString());
        assertInstanceOf(NotLeaderException.class,
                assertThrows(ExecutionException.class, elections.proclaim(first, bytes("x"))::get).getCause());
        elections.resign(second.get()).get();
    }

    @Test
    void callsWithoutPermissionAreDenied() throws Exception {
        ByteSequence name = bytes("app/x");
        long lease = lease(bob);
        Members.assertCallFails(DENIED, Members.DENIED, bob.getLockClient().lock(name, lease));
        Members.assertCallFails(DENIED, Members.DENIED, bob.getElectionClient().campaign(name, lease, name));
        Members.assertCallFails(DENIED, Members.DENIED, bob.getElectionClient().leader(name));
    }
}
