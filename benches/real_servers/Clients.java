import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.StaticHostProvider;

/**
 * Runs sessions of ZooKeeper's own client for zookeeper_clients.py.
 *
 * <p>Each line of the input is "REQUEST SESSION OPERATION". The operation is "open PORT...",
 * "write", "read", "sync-read" or "close". Requests run concurrently, and each gets the line
 * "REQUEST ok" or "REQUEST failed".
 */
public final class Clients {
    private static final int SESSION_TIMEOUT_MS = 10_000;

    // The root exists in every new ensemble, and can hold data.
    private static final String PATH = "/";
    private static final byte[] VALUE = {1};

    private record Session(ZooKeeper client, List<InetSocketAddress> servers) {}

    private static final Map<String, Session> sessions = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws IOException {
        var threads = Executors.newCachedThreadPool();
        var input = new BufferedReader(new InputStreamReader(System.in));

        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            threads.execute(() -> respond(words));
        }

        System.exit(0);
    }

    private static void respond(String[] words) {
        try {
            execute(words[1], words[2], Arrays.copyOfRange(words, 3, words.length));
            System.out.println(words[0] + " ok");
        } catch (KeeperException error) {
            System.out.println(words[0] + " failed");
        } catch (IOException | InterruptedException | RuntimeException error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void execute(String name, String operation, String[] ports)
            throws IOException, InterruptedException, KeeperException {
        if (operation.equals("open")) {
            var servers = Arrays.stream(ports)
                    .map(port -> new InetSocketAddress("127.0.0.1", Integer.parseInt(port)))
                    .toList();
            sessions.put(name, open(servers));
            sessions.get(name).client().exists(PATH, false);
            return;
        }

        // A request can lose the race against the close of its session.
        Session session = sessions.get(name);
        if (session == null) {
            throw new KeeperException.SessionExpiredException();
        }

        try {
            switch (operation) {
                case "write" -> session.client().setData(PATH, VALUE, -1);
                case "read" -> session.client().getData(PATH, false, null);
                case "sync-read" -> syncAndRead(session.client());
                case "close" -> sessions.remove(name).client().close();
                default -> throw new IllegalArgumentException(operation);
            }
        } catch (KeeperException.SessionExpiredException error) {
            if (sessions.containsKey(name)) {
                sessions.put(name, open(session.servers()));
            }
            throw error;
        }
    }

    /** The client shuffles its servers. This repeats the shuffle until the first stays first. */
    private static Session open(List<InetSocketAddress> servers) throws IOException {
        StaticHostProvider order;
        do {
            order = new StaticHostProvider(servers, new Random().nextLong());
        } while (!order.getServerAtIndex(0).equals(servers.get(0)));

        // With a host provider, the client does not connect to the address in this text.
        String address = "127.0.0.1:" + servers.get(0).getPort();
        var client = new ZooKeeper(address, SESSION_TIMEOUT_MS, event -> {}, false, order);
        return new Session(client, servers);
    }

    private static void syncAndRead(ZooKeeper client) throws InterruptedException, KeeperException {
        var result = new CompletableFuture<Code>();
        client.sync(PATH, (code, path, context) -> result.complete(Code.get(code)), null);

        if (result.join() != Code.OK) {
            throw KeeperException.create(result.join());
        }
        client.getData(PATH, false, null);
    }
}
