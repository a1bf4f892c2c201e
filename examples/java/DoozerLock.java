import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.List;
import java.util.regex.Pattern;

/** A lock with its own session. If it is lost, the thread that acquired it is interrupted. */
public final class DoozerLock implements AutoCloseable {
  private final HttpClient http = HttpClient.newHttpClient();
  private final Thread owner = Thread.currentThread();
  private final Thread heartbeats = new Thread(this::sendHeartbeats);
  private final List<String> nodes;
  private final Duration ttl;
  private final String session;
  private final long token;
  private volatile long deadline; // in the time of System.nanoTime
  private volatile boolean closed;

  /** Waits until it holds the lock. The nodes are URLs. */
  public DoozerLock(List<String> nodes, String name, Duration ttl)
      throws IOException, InterruptedException {
    this.nodes = nodes;
    this.ttl = ttl;
    deadline = System.nanoTime() + ttl.toNanos();
    session = field(send("POST", "sessions", "{\"ttl_ms\":" + ttl.toMillis() + "}"), "session");
    String body = "{\"session\":\"" + session + "\",\"wait_ms\":" + ttl.toMillis() / 8 + "}";
    try {
      String lock;
      do {
        lock = renew("locks/" + name, body);
      } while (!field(lock, "held").equals("true") || left().isNegative());
      token = Long.parseLong(field(lock, "token"));
    } catch (IOException | InterruptedException e) {
      close();
      throw e;
    }
    heartbeats.setDaemon(true);
    heartbeats.start();
  }

  /** Returns the fencing token, or throws if the lock may be lost. Call it before each step. */
  public long token() throws IOException {
    if (closed || left().isNegative()) {
      throw new IOException("the lock may be lost");
    }
    return token;
  }

  /** Releases the lock. If no node responds, its session expires after the TTL. */
  @Override
  public void close() {
    closed = true;
    heartbeats.interrupt();
    for (String node : nodes) {
      var request = request(node, "DELETE", "sessions/" + session, "", ttl.dividedBy(4));
      var response = http.sendAsync(request, HttpResponse.BodyHandlers.discarding());
      if (response.handle((r, error) -> r != null && r.statusCode() == 200).join()) {
        return;
      }
    }
  }

  private void sendHeartbeats() {
    try {
      while (true) {
        Thread.sleep(Math.max(0, left().toMillis() - ttl.toMillis() * 6 / 10));
        renew("sessions/" + session, "");
      }
    } catch (IOException | InterruptedException e) {
      deadline = System.nanoTime() - 1;
      if (!closed) {
        owner.interrupt();
      }
    }
  }

  /** Sends a heartbeat. The new deadline counts from its first attempt. */
  private String renew(String path, String body) throws IOException, InterruptedException {
    long sent = System.nanoTime();
    String response = send("PUT", path, body);
    deadline = sent + Long.parseLong(field(response, "lasts_ms")) * 1_000_000;
    return response;
  }

  /** Sends a request to one node after the other, until the deadline. */
  private String send(String method, String path, String body)
      throws IOException, InterruptedException {
    String problem = "its deadline has passed";
    for (int i = 0; left().toMillis() > 0; i++) {
      var timeout = Duration.ofMillis(Math.max(1, Math.min(ttl.toMillis() / 4, left().toMillis())));
      var request = request(nodes.get(i % nodes.size()), method, path, body, timeout);
      try {
        var response = http.send(request, HttpResponse.BodyHandlers.ofString());
        problem = response.body();
        if (response.statusCode() < 300) {
          return response.body();
        } else if (response.statusCode() < 429) {
          break; // every node would reject it
        }
      } catch (IOException e) {
        problem = e.toString();
      }
      Thread.sleep(50);
    }
    throw new IOException(method + " " + path + ": " + problem);
  }

  private Duration left() {
    return Duration.ofNanos(deadline - System.nanoTime());
  }

  private static HttpRequest request(
      String node, String method, String path, String body, Duration timeout) {
    return HttpRequest.newBuilder(URI.create(node + "/v1/" + path))
        .version(HttpClient.Version.HTTP_1_1)
        .method(method, HttpRequest.BodyPublishers.ofString(body))
        .timeout(timeout)
        .build();
  }

  /** Returns a field of a response. Use your program's JSON library instead. */
  private static String field(String json, String name) throws IOException {
    var match = Pattern.compile("\"" + name + "\":\"?(\\w+)").matcher(json);
    if (!match.find()) {
      throw new IOException("the response lacks " + name + ": " + json);
    }
    return match.group(1);
  }
}
