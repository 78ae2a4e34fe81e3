// Interop agent for the official Java client: executes the line protocol of
// tests/interop/README.md on stdin and stdout.

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import java.io.BufferedReader;
import java.io.Closeable;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.SessionCredentials;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.ProducerBuilder;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

public final class Agent {
  private static final Gson GSON = new Gson();
  private final ClientServiceProvider provider = ClientServiceProvider.loadService();
  private final PrintStream out;
  private final boolean tls;
  private final Map<String, Closeable> clients = new ConcurrentHashMap<>();
  private final Map<String, CountDownLatch> holds = new ConcurrentHashMap<>();
  private final Map<Long, MessageView> views = new ConcurrentHashMap<>();
  private final Map<Long, Transaction> transactions = new ConcurrentHashMap<>();
  private final Map<String, Integer> checks = new ConcurrentHashMap<>();
  private final Set<String> paused = ConcurrentHashMap.newKeySet();
  private final AtomicLong nextHandle = new AtomicLong();

  private Agent(PrintStream out, boolean tls) {
    this.out = out;
    this.tls = tls;
  }

  private void write(JsonObject value) {
    byte[] line = (GSON.toJson(value) + "\n").getBytes(StandardCharsets.UTF_8);
    synchronized (out) {
      out.write(line, 0, line.length);
      out.flush();
    }
  }

  private static JsonObject describe(MessageView view) {
    byte[] body = new byte[view.getBody().remaining()];
    view.getBody().get(body);
    JsonObject message = new JsonObject();
    message.addProperty("message_id", view.getMessageId().toString());
    message.addProperty("topic", view.getTopic());
    message.addProperty("body", Base64.getEncoder().encodeToString(body));
    view.getTag().ifPresent(tag -> message.addProperty("tag", tag));
    message.add("keys", GSON.toJsonTree(view.getKeys()));
    message.add("properties", GSON.toJsonTree(view.getProperties()));
    message.addProperty("attempt", view.getDeliveryAttempt());
    view.getMessageGroup().ifPresent(group -> message.addProperty("message_group", group));
    view.getLiteTopic().ifPresent(channel -> message.addProperty("channel", channel));
    message.addProperty("at_ms", now());
    return message;
  }

  private static double now() {
    Instant now = Instant.now();
    return now.getEpochSecond() * 1e3 + now.getNano() / 1e6;
  }

  private ConsumeResult onDelivery(JsonObject start, MessageView view) {
    String name = start.get("client").getAsString();
    int failAttempts = start.has("fail_attempts") ? start.get("fail_attempts").getAsInt() : 0;
    boolean fails = view.getDeliveryAttempt() <= failAttempts
        || start.has("fail_tag") && view.getTag().equals(Optional.of(start.get("fail_tag").getAsString()));
    JsonObject event = new JsonObject();
    event.addProperty("event", "delivery");
    event.addProperty("client", name);
    event.addProperty("fails", fails);
    event.add("message", describe(view));
    write(event);
    if (start.has("exit_tag") && view.getTag().equals(Optional.of(start.get("exit_tag").getAsString()))) {
      Runtime.getRuntime().halt(1);
    }
    if (start.has("work_ms")) {
      try {
        Thread.sleep(start.get("work_ms").getAsLong());
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
    if (start.has("pause_ms") && paused.add(view.getMessageId().toString())) {
      return (ConsumeResult) byName("consumer.ConsumeResultSuspend", null, "of", Duration.ofMillis(start.get("pause_ms").getAsLong()));
    }
    if (start.has("hold") && start.get("hold").getAsBoolean()
        || start.has("hold_tag") && view.getTag().equals(Optional.of(start.get("hold_tag").getAsString()))) {
      try {
        holds.get(name).await();
      } catch (InterruptedException e) {
        return ConsumeResult.FAILURE;
      }
    }
    return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
  }

  // Of the answers given at the start the next one for this message; the last one for ever.
  private TransactionResolution onCheck(JsonObject start, MessageView view) {
    JsonObject event = new JsonObject();
    event.addProperty("event", "delivery");
    event.addProperty("client", start.get("client").getAsString());
    event.addProperty("fails", false);
    event.add("message", describe(view));
    write(event);
    JsonArray answers = start.getAsJsonArray("checker");
    int number = checks.merge(view.getMessageId().toString(), 1, Integer::sum);
    return TransactionResolution.valueOf(answers.get(Math.min(number, answers.size()) - 1).getAsString().toUpperCase());
  }

  // Calls what version 5.2.0 lacks, with which this file must compile too.
  private static Object byName(String type, Object target, String method, Object... arguments) {
    try {
      Class<?>[] types = java.util.Arrays.stream(arguments).map(Object::getClass).toArray(Class<?>[]::new);
      return Class.forName("org.apache.rocketmq.client.apis." + type).getMethod(method, types).invoke(target, arguments);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException(error.getCause() == null ? error : error.getCause());
    }
  }

  private Closeable startLite(JsonObject r, ClientConfiguration configuration, String topic) throws Exception {
    String group = r.get("group").getAsString();
    if (r.get("kind").getAsString().equals("push")) {
      return provider.newLitePushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(group)
          .bindTopic(topic).setMessageListener(view -> onDelivery(r, view)).build();
    }
    String type = "consumer.LiteSimpleConsumerBuilder";
    Object builder = byName("ClientServiceProvider", provider, "newLiteSimpleConsumerBuilder");
    byName(type, builder, "setClientConfiguration", configuration);
    byName(type, builder, "setConsumerGroup", group);
    byName(type, builder, "bindTopic", topic);
    byName(type, builder, "setAwaitDuration", Duration.ofMillis(r.get("await_ms").getAsLong()));
    return (Closeable) byName(type, builder, "build");
  }

  private Object callLite(String client, String method, Object... arguments) {
    Closeable consumer = clients.get(client);
    return byName(consumer instanceof LitePushConsumer ? "consumer.LitePushConsumer" : "consumer.LiteSimpleConsumer", consumer, method, arguments);
  }

  private static OffsetOption startOf(JsonObject r) {
    long number = r.has("number") ? r.get("number").getAsLong() : 0;
    return Map.of("last", OffsetOption.LAST_OFFSET, "min", OffsetOption.MIN_OFFSET, "max", OffsetOption.MAX_OFFSET,
        "offset", OffsetOption.ofOffset(number), "tail", OffsetOption.ofTailN(number), "time", OffsetOption.ofTimestamp(number))
        .get(r.get("start").getAsString());
  }

  private void start(JsonObject r) throws Exception {
    String name = r.get("client").getAsString();
    ClientConfigurationBuilder builder = ClientConfiguration.newBuilder()
        .setEndpoints(r.get("endpoint").getAsString())
        .setRequestTimeout(Duration.ofMillis(r.get("request_timeout_ms").getAsLong()));
    if (!tls) {
      builder.enableSsl(false); // Untouched, this client speaks TLS.
    }
    if (r.has("access_key")) {
      builder.setCredentialProvider(new StaticSessionCredentialsProvider(r.get("access_key").getAsString(), r.get("secret").getAsString()));
    }
    if (r.has("token_file")) {
      builder.setCredentialProvider(() -> new SessionCredentials("token", "unused", read(r.get("token_file").getAsString())));
    }
    ClientConfiguration configuration = builder.build();
    FilterExpressionType type = r.has("sql") && r.get("sql").getAsBoolean() ? FilterExpressionType.SQL92 : FilterExpressionType.TAG;
    Map<String, FilterExpression> subscriptions = new HashMap<>();
    if (r.has("subscriptions")) {
      for (Map.Entry<String, JsonElement> entry : r.getAsJsonObject("subscriptions").entrySet()) {
        subscriptions.put(entry.getKey(), new FilterExpression(entry.getValue().getAsString(), type));
      }
    }
    holds.put(name, new CountDownLatch(1));
    if (r.has("lite")) {
      clients.put(name, startLite(r, configuration, subscriptions.keySet().iterator().next()));
      return;
    }
    String kind = r.get("kind").getAsString();
    switch (kind) {
      case "producer":
        String[] topics = GSON.fromJson(r.get("topics"), String[].class);
        ProducerBuilder producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topics);
        if (r.has("checker")) {
          producer.setTransactionChecker(view -> onCheck(r, view));
        }
        clients.put(name, producer.build());
        break;
      case "simple":
        clients.put(name, provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(r.get("group").getAsString()).setSubscriptionExpressions(subscriptions)
            .setAwaitDuration(Duration.ofMillis(r.get("await_ms").getAsLong())).build());
        break;
      case "push":
        clients.put(name, provider.newPushConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(r.get("group").getAsString()).setSubscriptionExpressions(subscriptions)
            .setConsumptionThreadCount(r.has("threads") ? r.get("threads").getAsInt() : 20)
            .setMessageListener(view -> onDelivery(r, view)).build());
        break;
      default:
        throw new IllegalArgumentException("unknown kind " + kind);
    }
  }

  private void send(JsonObject r, JsonObject reply) throws Exception {
    MessageBuilder message = provider.newMessageBuilder()
        .setTopic(r.get("topic").getAsString())
        .setBody(Base64.getDecoder().decode(r.get("body").getAsString()));
    if (r.has("tag")) {
      message.setTag(r.get("tag").getAsString());
    }
    if (r.has("keys")) {
      message.setKeys(GSON.fromJson(r.get("keys"), String[].class));
    }
    if (r.has("message_group")) {
      message.setMessageGroup(r.get("message_group").getAsString());
    }
    if (r.has("channel")) {
      message.setLiteTopic(r.get("channel").getAsString());
    }
    if (r.has("deliver_at_ms")) {
      message.setDeliveryTimestamp(r.get("deliver_at_ms").getAsLong());
    }
    if (r.has("priority")) {
      message.setPriority(r.get("priority").getAsInt());
    }
    if (r.has("properties")) {
      for (Map.Entry<String, JsonElement> entry : r.getAsJsonObject("properties").entrySet()) {
        message.addProperty(entry.getKey(), entry.getValue().getAsString());
      }
    }
    Producer producer = (Producer) clients.get(r.get("client").getAsString());
    SendReceipt receipt;
    if (r.has("half")) {
      Transaction transaction = producer.beginTransaction();
      receipt = producer.send(message.build(), transaction);
      long number = nextHandle.incrementAndGet();
      transactions.put(number, transaction);
      reply.addProperty("transaction", number);
    } else {
      receipt = producer.send(message.build());
    }
    reply.addProperty("message_id", receipt.getMessageId().toString());
    reply.addProperty("recall_handle", receipt.getRecallHandle());
  }

  private JsonArray receive(JsonObject r) throws Exception {
    SimpleConsumer consumer = (SimpleConsumer) clients.get(r.get("client").getAsString());
    List<MessageView> received =
        consumer.receive(r.get("max").getAsInt(), Duration.ofMillis(r.get("invisible_ms").getAsLong()));
    JsonArray messages = new JsonArray();
    for (MessageView view : received) {
      long handle = nextHandle.incrementAndGet();
      views.put(handle, view);
      JsonObject message = describe(view);
      message.addProperty("handle", handle);
      messages.add(message);
    }
    return messages;
  }

  private void execute(JsonObject r, JsonObject reply) throws Exception {
    String op = r.get("op").getAsString();
    String client = r.get("client").getAsString();
    switch (op) {
      case "start":
        start(r);
        break;
      case "send":
        send(r, reply);
        break;
      case "recall":
        reply.addProperty("message_id", ((Producer) clients.get(client))
            .recallMessage(r.get("topic").getAsString(), r.get("recall_handle").getAsString()).getMessageId().toString());
        break;
      case "end":
        if (r.get("commit").getAsBoolean()) {
          transactions.get(r.get("transaction").getAsLong()).commit();
        } else {
          transactions.get(r.get("transaction").getAsLong()).rollback();
        }
        break;
      case "receive":
        reply.add("messages", receive(r));
        break;
      case "ack":
        ((SimpleConsumer) clients.get(client)).ack(views.get(r.get("handle").getAsLong()));
        break;
      case "change_invisible":
        ((SimpleConsumer) clients.get(client)).changeInvisibleDuration(
            views.get(r.get("handle").getAsLong()), Duration.ofMillis(r.get("invisible_ms").getAsLong()));
        break;
      case "subscribe_channel":
        if (r.has("start")) {
          callLite(client, "subscribeLite", r.get("channel").getAsString(), startOf(r));
        } else {
          callLite(client, "subscribeLite", r.get("channel").getAsString());
        }
        break;
      case "unsubscribe_channel":
        callLite(client, "unsubscribeLite", r.get("channel").getAsString());
        break;
      case "channels":
        reply.add("channels", GSON.toJsonTree(callLite(client, "getLiteTopicSet")));
        break;
      case "release":
        holds.get(client).countDown();
        break;
      case "stop":
        clients.get(client).close();
        break;
      default:
        throw new IllegalArgumentException("unknown op " + op);
    }
  }

  private void answer(JsonObject r) {
    JsonObject reply = new JsonObject();
    reply.add("id", r.get("id"));
    try {
      execute(r, reply);
      reply.addProperty("ok", true);
    } catch (Throwable e) {
      e.printStackTrace();
      reply.addProperty("ok", false);
      reply.addProperty("error", e.toString());
    }
    write(reply);
  }

  private static String read(String file) {
    try {
      return java.nio.file.Files.readString(java.nio.file.Path.of(file));
    } catch (java.io.IOException error) {
      throw new java.io.UncheckedIOException(error);
    }
  }

  public static void main(String[] args) throws Exception {
    PrintStream out = System.out;
    System.setOut(System.err); // Whatever a library prints must not mix with the protocol.
    boolean tls = args.length > 0 && args[0].equals("--tls");
    Agent agent = new Agent(out, tls);
    JsonObject hello = new JsonObject();
    hello.addProperty("event", "hello");
    hello.addProperty("language", "java");
    hello.addProperty("client_version", System.getProperty("interop.client_version", "unknown"));
    hello.addProperty("tls", tls);
    agent.write(hello);
    ExecutorService executor = Executors.newCachedThreadPool();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      JsonObject request = GSON.fromJson(line, JsonObject.class);
      if (request.get("op").getAsString().equals("exit")) {
        break;
      }
      executor.execute(() -> agent.answer(request));
    }
    Runtime.getRuntime().halt(0);
  }
}
