import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

// The load of tools/bench/versus for Java clients: sends numbered messages, and notes which of them arrive.
// One JVM serves all turns, so it stays warm. turns/peers.py describes the lines that it reads and prints.
final class Turn {
  // A producer and a consumer on one topic. The consumer calls received().
  interface Client {
    // Sends one batch, with numbers from `first` on, and does not wait for the answer.
    void send(int first) throws Exception;

    // Returns when all sends are answered.
    void flush() throws Exception;

    double messagesPerBatch();

    void close() throws Exception;
  }

  interface Opener {
    Client open(Turn turn) throws Exception;
  }

  static final int QUEUES = 4;

  final int batch;
  final int groups;
  private final Map<String, String> settings = new HashMap<>();
  private final Semaphore ahead;
  private final BitSet seen = new BitSet();
  private int sent;
  private int distinct;
  private int repeated;
  private int toDrop;

  private Turn(String line) {
    for (String setting : line.split("\t")) {
      String[] parts = setting.split("=", 2);
      settings.put(parts[0], parts[1]);
    }
    batch = number("batch");
    groups = number("groups");
    ahead = new Semaphore(number("max_ahead"));
  }

  String text(String name) {
    return settings.get(name);
  }

  int number(String name) {
    return Integer.parseInt(text(name));
  }

  byte[] newBody() {
    byte[] body = new byte[number("body_bytes")];
    new Random(1).nextBytes(body);
    return body;
  }

  static byte[] numbered(byte[] body, int number) {
    return ByteBuffer.wrap(body).putInt(0, number).array();
  }

  synchronized <T> void received(Iterable<T> messages, Function<T, byte[]> bodyOf) {
    int before = distinct;
    for (T message : messages) {
      int number = ByteBuffer.wrap(bodyOf.apply(message)).getInt();
      if (toDrop > 0) {
        toDrop--;
      } else if (seen.get(number)) {
        repeated++;
      } else {
        seen.set(number);
        distinct++;
      }
    }
    ahead.release(distinct - before);
    notifyAll();
  }

  static void fail(Throwable problem) {
    problem.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  private void sendBatch(Client client) throws Exception {
    if (!ahead.tryAcquire(batch, 30, TimeUnit.SECONDS)) {
      throw new IllegalStateException("the consumer has received nothing for 30 s");
    }
    client.send(sent);
    sent += batch;
  }

  // Returns the number of messages that are still missing when none has come for this time.
  private synchronized int drain(int seconds) throws InterruptedException {
    long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
    while (distinct < sent && System.nanoTime() < end) {
      int before = distinct;
      wait(100);
      if (distinct > before) {
        end = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
      }
    }
    return sent - seen.get(0, sent).cardinality();
  }

  // Keeps connecting and joining the group out of the measured time.
  private void prime(Client client) throws Exception {
    for (int i = 0; i < QUEUES; i++) {
      sendBatch(client);
    }
    client.flush();
    if (drain(60) > 0) {
      throw new IllegalStateException("the first messages did not arrive within 60 s");
    }
    synchronized (this) {
      toDrop = number("drop");
    }
  }

  private String run(Client client) throws Exception {
    int before = sent;
    int rate = number("rate");
    long begin = System.nanoTime();
    long end = begin + TimeUnit.MILLISECONDS.toNanos(number("duration_ms"));
    while (System.nanoTime() < end) {
      sendBatch(client);
      if (rate > 0) {
        TimeUnit.NANOSECONDS.sleep(begin + (sent - before) * 1_000_000_000L / rate - System.nanoTime());
      }
    }
    client.flush();
    int lost = drain(10);
    return String.format(Locale.ROOT,
        "{\"total_sent\":%d,\"received_per_second\":%.0f,\"lost\":%d,\"repeated\":%d,\"messages_per_batch\":%.1f}",
        sent - before, (sent - before) * 1e9 / (System.nanoTime() - begin), lost, repeated, client.messagesPerBatch());
  }

  static void serve(Opener opener) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, problem) -> fail(problem));
    var answers = System.out;
    System.setOut(System.err); // Libraries print there too.
    var commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; ) {
      Turn turn = new Turn(line);
      Client client = opener.open(turn);
      turn.prime(client);
      answers.println("{}");
      commands.readLine();
      answers.println(turn.run(client));
      commands.readLine();
      client.close();
      answers.println("{}");
    }
    Runtime.getRuntime().halt(0);
  }
}
