import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import java.util.ArrayList;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** jetcd's watcher for table.py, which describes the arguments and output. */
final class Watcher implements Watch.Listener {
    private static final ByteSequence KEY = ByteSequence.from("key", UTF_8);
    private static final ByteSequence APP = ByteSequence.from("app", UTF_8);

    private final int number;
    private final Client client;
    private volatile long next;

    private Watcher(int number, String url) throws Exception {
        this.number = number;
        client = Client.builder().endpoints(url).user(APP).password(APP).build();
        next = client.getKVClient().get(KEY).get().getHeader().getRevision() + 1;
        System.out.println(number + " ready");
    }

    public static void main(String[] arguments) throws Exception {
        var watchers = new ArrayList<Watcher>();
        for (int number = 0; number < Integer.parseInt(arguments[1]); number++) {
            watchers.add(new Watcher(number, arguments[0]));
        }
        System.in.read();
        watchers.forEach(Watcher::watch);
        System.in.read();
        System.exit(0);
    }

    private void watch() {
        client.getWatchClient().watch(KEY, WatchOption.builder().withRevision(next).build(), this);
    }

    @Override
    public void onNext(WatchResponse response) {
        for (var event : response.getEvents()) {
            System.out.println(number + " " + event.getKeyValue().getValue());
            next = event.getKeyValue().getModRevision() + 1;
        }
    }

    /** jetcd retries after this returns. The delay exceeds an election timeout, so a timer of the server can fire first. */
    @Override
    public void onError(Throwable error) {
        System.err.println(error);
        new CompletableFuture<>().completeOnTimeout(null, 1_500, TimeUnit.MILLISECONDS).join();
    }

    @Override
    public void onCompleted() {
        System.out.println(number + " ended");
        CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS).execute(this::watch);
    }
}
