import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.Lease;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests logins, keys, watches and leases. */
@Timeout(60)
class KeysTest {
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

    @Test
    void login() {
        try (Client wrongPassword = Members.logIn("alice", "bobpw"); Client anonymous = Members.anonymousClient()) {
            String wrong = "etcdserver: authentication failed, invalid user ID or password";
            Throwable login = Members.assertCallFails(ErrorCode.UNAUTHENTICATED, null, wrongPassword.getKVClient().get(bytes("app/x")));
            Members.assertError(ErrorCode.INVALID_ARGUMENT, wrong, login);
            String empty = "etcdserver: user name is empty";
            Members.assertCallFails(ErrorCode.INVALID_ARGUMENT, empty, anonymous.getKVClient().get(bytes("app/x")));
        }
    }

    @Test
    void keys() throws Exception {
        KV keys = alice.getKVClient();
        ByteSequence key = bytes("app/keys/1");
        keys.put(key, bytes("one")).get();
        assertEquals(bytes("one"), keys.get(key).get().getKvs().get(0).getValue());
        TxnResponse swap = keys.txn()
                .If(new Cmp(key, Cmp.Op.EQUAL, CmpTarget.value(bytes("one"))))
                .Then(Op.put(key, bytes("two"), PutOption.DEFAULT), Op.get(key, GetOption.DEFAULT))
                .commit()
                .get();
        assertTrue(swap.isSucceeded());
        assertEquals(bytes("two"), swap.getGetResponses().get(0).getKvs().get(0).getValue());
        DeleteOption all = DeleteOption.builder().isPrefix(true).build();
        assertEquals(1, keys.delete(bytes("app/keys/"), all).get().getDeleted());
        assertEquals(0, keys.get(key).get().getCount());
    }

    @Test
    void callsWithoutPermissionAreDenied() throws Exception {
        KV bobsKeys = bob.getKVClient();
        ByteSequence key = bytes("app/x");
        Members.assertCallFails(ErrorCode.PERMISSION_DENIED, Members.DENIED, bobsKeys.get(key));
        Members.assertCallFails(ErrorCode.PERMISSION_DENIED, Members.DENIED, bobsKeys.put(key, key));
        Members.assertCallFails(ErrorCode.PERMISSION_DENIED, Members.DENIED, bobsKeys.delete(key));
        Members.assertCallFails(ErrorCode.PERMISSION_DENIED, Members.DENIED, alice.getKVClient().put(bytes("apq"), key));
        Members.assertCallFails(ErrorCode.PERMISSION_DENIED, Members.DENIED, bob.getAuthClient().userList());
        BlockingQueue<String> notifications = new LinkedBlockingQueue<>();
        // jetcd treats the denial as an expired token and retries until the watch is closed.
        try (Watch.Watcher watch = bob.getWatchClient().watch(key, response -> {}, error -> notifications.add(error.getMessage()))) {
            assertTrue(notifications.take().contains(Members.DENIED));
            assertFalse(watch.isClosed());
        }
    }

    @Test
    void watch() throws Exception {
        BlockingQueue<Boolean> created = new LinkedBlockingQueue<>();
        BlockingQueue<WatchEvent> events = new LinkedBlockingQueue<>();
        WatchOption option = WatchOption.builder().isPrefix(true).withPrevKV(true).withCreateNotify(true).build();
        Watch.Listener listener = Watch.listener(response -> {
            created.add(response.isCreatedNotify());
            events.addAll(response.getEvents());
        });
        ByteSequence key = bytes("app/watched/1");
        try (Watch.Watcher watch = alice.getWatchClient().watch(bytes("app/watched/"), option, listener)) {
            assertTrue(created.take());
            alice.getKVClient().put(key, bytes("one")).get();
            alice.getKVClient().delete(key).get();
            WatchEvent put = events.take();
            WatchEvent deleted = events.take();
            assertEquals(WatchEvent.EventType.PUT, put.getEventType());
            assertEquals(List.of(key, bytes("one")), List.of(put.getKeyValue().getKey(), put.getKeyValue().getValue()));
            assertEquals(WatchEvent.EventType.DELETE, deleted.getEventType());
            assertEquals(bytes("one"), deleted.getPrevKV().getValue());
            assertFalse(watch.isClosed());
        }
    }

    @Test
    void lease() throws Exception {
        Lease leases = alice.getLeaseClient();
        long lease = leases.grant(600).get().getID();
        ByteSequence key = bytes("app/leased");
        alice.getKVClient().put(key, key, PutOption.builder().withLeaseId(lease).build()).get();
        assertEquals(600, leases.keepAliveOnce(lease).get().getTTL());
        LeaseOption attached = LeaseOption.builder().withAttachedKeys().build();
        assertEquals(List.of(key), leases.timeToLive(lease, attached).get().getKeys());
        leases.revoke(lease).get();
        assertEquals(0, alice.getKVClient().get(key).get().getCount());
        Members.assertCallFails(ErrorCode.NOT_FOUND, "etcdserver: requested lease not found", leases.revoke(lease));
    }
}
