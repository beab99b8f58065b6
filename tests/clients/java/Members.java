import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.etcd.jetcd.Auth;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.common.exception.EtcdExceptionFactory;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;

/** The cluster under test, with auth enabled. alice can read and write keys under {@code app/}; bob has no permissions. */
final class Members {
    static final boolean IS_ETCD = Path.of(System.getenv("SERVER")).endsWith("etcd");
    static final String DENIED = "etcdserver: permission denied";

    private static final String[] ENDPOINTS = System.getenv("ENDPOINTS").split(",");
    private static boolean authEnabled;

    private Members() {}

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    static Client anonymousClient() {
        return Client.builder().endpoints(ENDPOINTS).build();
    }

    static Client logIn(String name, String password) {
        return Client.builder().endpoints(ENDPOINTS).user(bytes(name)).password(bytes(password)).build();
    }

    static Client logIn(String name) throws Exception {
        enableAuth();
        return logIn(name, name + "pw");
    }

    /** Creates the users and enables auth, once for all tests. */
    private static synchronized void enableAuth() throws Exception {
        if (authEnabled) {
            return;
        }
        try (Client client = anonymousClient()) {
            Auth auth = client.getAuthClient();
            for (String name : new String[] {"root", "alice", "bob"}) {
                auth.userAdd(bytes(name), bytes(name + "pw")).get();
            }
            for (String role : new String[] {"root", "app"}) {
                auth.roleAdd(bytes(role)).get();
            }
            auth.roleGrantPermission(bytes("app"), bytes("app/"), bytes("app0"), Permission.Type.READWRITE).get();
            auth.userGrantRole(bytes("root"), bytes("root")).get();
            auth.userGrantRole(bytes("alice"), bytes("app")).get();
            auth.authEnable().get();
        }
        authEnabled = true;
    }

    /** Asserts that the call fails with the given code and message, and returns the cause of the failure, if any. */
    static Throwable assertCallFails(ErrorCode code, String text, CompletableFuture<?> call) {
        Throwable error = assertThrows(ExecutionException.class, call::get).getCause();
        assertError(code, text, error);
        return EtcdExceptionFactory.toEtcdException(error).getCause();
    }

    static void assertError(ErrorCode code, String text, Throwable error) {
        // Election calls throw EtcdException directly. Other calls throw a gRPC exception, which is converted here.
        EtcdException exception = EtcdExceptionFactory.toEtcdException(error);
        assertEquals(code + ": " + text, exception.getErrorCode() + ": " + exception.getMessage());
    }
}
