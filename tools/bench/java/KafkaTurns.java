import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

// Kafka's Java client in a Turn. A message group is a key, whose order a share group does not keep.
public final class KafkaTurns implements Turn.Client {
  // What Kafka's format adds to a batch, and about what it adds to a record.
  private static final int BATCH_HEAD_BYTES = 61;
  private static final int RECORD_HEAD_BYTES = 10;

  private final Turn turn;
  private final String topic;
  private final byte[] body;
  private final byte[][] keys;
  private final int recordBytes;
  private final Admin admin;
  private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
  private final Thread reader = new Thread(this::consume);
  private final CountDownLatch partitionsServe = new CountDownLatch(1);
  private final Semaphore unanswered;
  private volatile boolean closing;

  private KafkaTurns(Turn turn) throws Exception {
    this.turn = turn;
    topic = turn.text("topic");
    body = turn.newBody();
    keys = new byte[Math.max(turn.groups, 1)][];
    for (int i = 0; i < turn.groups; i++) {
      keys[i] = String.format("G%08d", i).getBytes(StandardCharsets.UTF_8);
    }
    recordBytes = RECORD_HEAD_BYTES + body.length + (turn.groups > 0 ? keys[0].length : 0);
    admin = Admin.create(settings(Map.of()));
    if (!turn.text("replaces").isEmpty()) {
      admin.deleteTopics(List.of(turn.text("replaces"))).all().get();
    }
    if (!admin.listTopics().names().get().contains(topic)) {
      createTopic();
    }
    // The linger is long enough to fill the batches of all partitions. Single messages do not wait for others, but
    // share a request if they are ready together.
    boolean single = turn.batch == 1;
    var settings = settings(single
        ? Map.of("linger.ms", 0)
        : Map.of("batch.size", BATCH_HEAD_BYTES + turn.batch * recordBytes, "linger.ms", 50));
    unanswered = single ? new Semaphore(turn.number("in_flight")) : null;
    for (int i = 0; i < turn.number("connections"); i++) {
      producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
    }
    reader.start();
    partitionsServe.await();
  }

  private void createTopic() throws Exception {
    int kept = turn.number("retention_bytes") / Turn.QUEUES;
    var configs = new HashMap<>(Map.of("retention.bytes", "" + kept, "segment.bytes", "" + kept / 2, "file.delete.delay.ms", "100"));
    if (turn.number("synced") == 1) {
      configs.put("flush.messages", "1");
    }
    admin.createTopics(List.of(new NewTopic(topic, Turn.QUEUES, (short) turn.number("replicas")).configs(configs))).all().get();
    var fromStart = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
    admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, topic), List.of(fromStart))).all().get();
  }

  private Map<String, Object> settings(Map<String, Object> own) {
    Map<String, Object> all = new HashMap<>(own);
    all.put("bootstrap.servers", turn.text("endpoint"));
    // The default buffers are smaller than a batch. This lets the kernel size them, as it does for the other systems.
    all.put("send.buffer.bytes", -1);
    all.put("receive.buffer.bytes", -1);
    if (!turn.text("ca").isEmpty()) {
      all.put("security.protocol", "SSL");
      all.put("ssl.truststore.type", "PEM");
      all.put("ssl.truststore.location", turn.text("ca"));
    }
    return all;
  }

  private void consume() {
    if (turn.number("shared") == 1) {
      consumeInShareGroup();
    } else {
      consumePartitions();
    }
  }

  // Each poll acknowledges the messages of the one before, which is the cheapest way that a share group has.
  private void consumeInShareGroup() {
    var settings = settings(Map.of("group.id", topic, "max.poll.records", 10_000, "fetch.max.wait.ms", 100));
    try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of(topic));
      partitionsServe.countDown();
      while (!closing) {
        turn.received(consumer.poll(Duration.ofMillis(50)), ConsumerRecord::value);
      }
      consumer.commitSync();
    }
  }

  private void consumePartitions() {
    // Closing waits for the last fetch, by default for half a second.
    var settings = settings(
        Map.of("group.id", topic, "auto.offset.reset", "earliest", "max.poll.records", 1024, "fetch.max.wait.ms", 100));
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (consumer.assignment().isEmpty()) {
        consumer.poll(Duration.ofMillis(10));
      }
      consumer.assignment().forEach(consumer::position);
      partitionsServe.countDown();
      while (!closing) {
        turn.received(consumer.poll(Duration.ofMillis(50)), ConsumerRecord::value);
      }
    }
  }

  @Override
  public void send(int first) {
    if (unanswered != null) {
      unanswered.acquireUninterruptibly();
    }
    var producer = producers.get(first / turn.batch % producers.size());
    for (int number = first; number < first + turn.batch; number++) {
      // The producer copies the body before send() returns.
      var record = new ProducerRecord<>(topic, keys[number % keys.length], Turn.numbered(body, number));
      producer.send(record, (place, problem) -> {
        if (problem != null) {
          Turn.fail(problem);
        }
        if (unanswered != null) {
          unanswered.release();
        }
      });
    }
  }

  @Override
  public void flush() {
    producers.forEach(KafkaProducer::flush);
  }

  @Override
  public double messagesPerBatch() {
    var batchBytes = producers.get(0).metrics().values().stream()
        .filter(metric -> metric.metricName().name().equals("batch-size-avg")).findFirst().orElseThrow();
    return ((Double) batchBytes.metricValue() - BATCH_HEAD_BYTES) / recordBytes;
  }

  @Override
  public void close() throws Exception {
    closing = true;
    producers.forEach(KafkaProducer::close);
    reader.join();
    admin.close();
  }

  public static void main(String[] args) throws Exception {
    Turn.serve(KafkaTurns::new);
  }
}
