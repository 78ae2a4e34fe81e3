// Interop agent for RocketMQ's classic Java client: executes the line protocol of
// tests/interop/README.md on stdin and stdout. Compiles with version 4.9 and 5 of the client.

import com.google.gson.Gson;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;

public class ClassicAgent {
  private static final Gson GSON = new Gson();
  private final PrintStream out = System.out;
  private final Map<String, DefaultMQProducer> producers = new ConcurrentHashMap<>();
  private final Map<String, DefaultMQPushConsumer> consumers = new ConcurrentHashMap<>();
  private final Map<String, DefaultLitePullConsumer> pullers = new ConcurrentHashMap<>();
  private final Map<String, Integer> checks = new ConcurrentHashMap<>();

  private void write(JsonObject value) {
    byte[] line = (GSON.toJson(value) + "\n").getBytes(StandardCharsets.UTF_8);
    synchronized (out) {
      out.write(line, 0, line.length);
      out.flush();
    }
  }

  private static JsonObject describe(MessageExt message) {
    JsonObject described = new JsonObject();
    described.addProperty("message_id", message.getMsgId());
    described.addProperty("topic", message.getTopic());
    described.addProperty("body", Base64.getEncoder().encodeToString(message.getBody()));
    if (message.getTags() != null) {
      described.addProperty("tag", message.getTags());
    }
    String keys = message.getKeys();
    described.add("keys", GSON.toJsonTree(keys == null || keys.isEmpty() ? new String[0] : keys.split(" ")));
    described.add("properties", GSON.toJsonTree(message.getProperties()));
    described.addProperty("attempt", message.getReconsumeTimes() + 1);
    String group = message.getProperty("__SHARDINGKEY");
    if (group != null) {
      described.addProperty("message_group", group);
    }
    described.addProperty("transaction_id", message.getTransactionId());
    described.addProperty("queue", message.getQueueId());
    described.addProperty("at_ms", (double) System.currentTimeMillis());
    return described;
  }

  private void report(String client, boolean fails, MessageExt message) {
    JsonObject event = new JsonObject();
    event.addProperty("event", "delivery");
    event.addProperty("client", client);
    event.addProperty("fails", fails);
    event.add("message", describe(message));
    write(event);
  }

  // Answers requests with their own body, backwards.
  private void replyTo(JsonObject start, List<MessageExt> requests) {
    DefaultMQProducer producer = producers.get("replies-" + start.get("client").getAsString());
    for (MessageExt request : requests) {
      String body = new StringBuilder(new String(request.getBody(), StandardCharsets.UTF_8)).reverse().toString();
      try {
        producer.send(MessageUtil.createReplyMessage(request, body.getBytes(StandardCharsets.UTF_8)));
      } catch (Exception e) {
        throw new IllegalStateException(e);
      }
    }
  }

  boolean deliver(JsonObject start, List<MessageExt> messages) {
    if (start.has("replies")) {
      replyTo(start, messages);
    }
    int failAttempts = start.has("fail_attempts") ? start.get("fail_attempts").getAsInt() : 0;
    String failTag = start.has("fail_tag") ? start.get("fail_tag").getAsString() : "";
    boolean fails = messages.stream().anyMatch(message -> message.getReconsumeTimes() < failAttempts || failTag.equals(message.getTags()));
    messages.forEach(message -> report(start.get("client").getAsString(), fails, message));
    if (start.has("exit_tag") && start.get("exit_tag").getAsString().equals(messages.get(0).getTags())) {
      Runtime.getRuntime().halt(1);
    }
    if (start.has("work_ms")) {
      try {
        Thread.sleep(start.get("work_ms").getAsLong());
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
    return !fails;
  }

  private LocalTransactionState check(JsonObject start, MessageExt message) {
    report(start.get("client").getAsString(), false, message);
    JsonArray answers = start.getAsJsonArray("checker");
    int number = checks.merge(message.getTransactionId(), 1, Integer::sum);
    return stateOf(answers.get(Math.min(number, answers.size()) - 1).getAsString());
  }

  private static LocalTransactionState stateOf(String resolution) {
    switch (resolution) {
      case "commit":
        return LocalTransactionState.COMMIT_MESSAGE;
      case "rollback":
        return LocalTransactionState.ROLLBACK_MESSAGE;
      default:
        return LocalTransactionState.UNKNOW;
    }
  }

  private static String read(String file) {
    try {
      return java.nio.file.Files.readString(java.nio.file.Path.of(file));
    } catch (java.io.IOException error) {
      throw new java.io.UncheckedIOException(error);
    }
  }

  private static RPCHook hook(JsonObject r) {
    if (r.has("token_file")) {
      return new AclClientRPCHook(new SessionCredentials("token", "unused") {
        @Override
        public String getSecurityToken() {
          return read(r.get("token_file").getAsString());
        }
      });
    }
    return r.has("access_key") ? new AclClientRPCHook(new SessionCredentials(r.get("access_key").getAsString(), r.get("secret").getAsString())) : null;
  }

  // A client that has just started asks for this route, and loads most of its classes meanwhile. A send waits only 3 s for that, and then goes on
  // without its topic's route.
  private static void awaitFirstRoute(DefaultMQProducer producer) {
    try {
      producer.fetchPublishMessageQueues("TBW102");
    } catch (MQClientException e) {
      e.printStackTrace(); // A refusal has loaded them, too.
    }
  }

  void start(JsonObject r) throws Exception {
    String name = r.get("client").getAsString();
    boolean tls = r.has("tls") && r.get("tls").getAsBoolean();
    if (r.get("kind").getAsString().equals("producer")) {
      String group = r.has("group") ? r.get("group").getAsString() : "producers-" + name;
      if (r.has("compression")) { // For all later producers of this agent.
        System.setProperty("rocketmq.message.compressType", r.get("compression").getAsString());
      }
      DefaultMQProducer producer = r.has("checker") ? new TransactionMQProducer(group, hook(r)) : new DefaultMQProducer(group, hook(r));
      if (r.has("checker")) {
        ((TransactionMQProducer) producer).setTransactionListener(new TransactionListener() {
          @Override
          public LocalTransactionState executeLocalTransaction(Message message, Object resolution) {
            return stateOf((String) resolution);
          }

          @Override
          public LocalTransactionState checkLocalTransaction(MessageExt message) {
            return check(r, message);
          }
        });
      }
      producer.setNamesrvAddr(r.get("endpoint").getAsString());
      producer.setInstanceName(name);
      producer.setUseTLS(tls);
      // The first calls also load the client's classes.
      producer.setSendMsgTimeout(4 * r.get("request_timeout_ms").getAsInt());
      producer.setMqClientApiTimeout(4 * r.get("request_timeout_ms").getAsInt());
      producer.start();
      awaitFirstRoute(producer);
      producers.put(name, producer);
      return;
    }
    if (r.get("kind").getAsString().equals("simple")) {
      startLitePull(name, r);
      return;
    }
    if (r.has("replies")) {
      DefaultMQProducer replies = new DefaultMQProducer("replies-" + name, hook(r));
      replies.setNamesrvAddr(r.get("endpoint").getAsString());
      replies.setInstanceName("replies-" + name);
      replies.start();
      awaitFirstRoute(replies);
      producers.put("replies-" + name, replies);
    }
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(r.get("group").getAsString(), hook(r), new AllocateMessageQueueAveragely());
    consumer.setNamesrvAddr(r.get("endpoint").getAsString());
    consumer.setInstanceName(name);
    consumer.setUseTLS(tls);
    if (!r.has("default_start")) {
      consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    }
    if (r.has("broadcast")) { // The versions have this type in different packages.
      consumer.setMessageModel(Enum.valueOf(consumer.getMessageModel().getDeclaringClass(), "BROADCASTING"));
    }
    if (r.has("pop")) { // Version 4 has neither method.
      DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
      DefaultMQPushConsumer.class.getMethod("setPopInvisibleTime", long.class).invoke(consumer, 10_000L);
      consumer.setMqClientApiTimeout(4 * r.get("request_timeout_ms").getAsInt()); // The first calls also load the client's classes.
    }
    if (r.has("threads")) {
      consumer.setConsumeThreadMin(r.get("threads").getAsInt());
      consumer.setConsumeThreadMax(r.get("threads").getAsInt());
    }
    // As docs/classic-groups.md says. Otherwise, the client can take a failure during its shutdown for a success.
    if (r.has("fail_tag") || (r.has("fail_attempts") && r.get("fail_attempts").getAsInt() > 0)) {
      consumer.setAwaitTerminationMillisWhenShutdown(20_000);
    }
    boolean sql = r.has("sql") && r.get("sql").getAsBoolean();
    for (Map.Entry<String, JsonElement> entry : r.getAsJsonObject("subscriptions").entrySet()) {
      if (sql) {
        consumer.subscribe(entry.getKey(), MessageSelector.bySql(entry.getValue().getAsString()));
      } else {
        consumer.subscribe(entry.getKey(), entry.getValue().getAsString());
      }
    }
    if (r.has("ordered") && r.get("ordered").getAsBoolean()) {
      consumer.setMessageListener((MessageListenerOrderly) (messages, context) ->
          deliver(r, messages) ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
    } else {
      consumer.setMessageListener((MessageListenerConcurrently) (messages, context) ->
          deliver(r, messages) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
    }
    try {
      consumer.start();
    } catch (Exception e) {
      consumer.shutdown(); // It may be a member of its group already.
      throw e;
    }
    consumers.put(name, consumer);
  }

  private void startLitePull(String name, JsonObject r) throws Exception {
    DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(r.get("group").getAsString(), hook(r));
    consumer.setNamesrvAddr(r.get("endpoint").getAsString());
    consumer.setInstanceName(name);
    for (Map.Entry<String, JsonElement> entry : r.getAsJsonObject("subscriptions").entrySet()) {
      String filter = entry.getValue().getAsString();
      consumer.subscribe(entry.getKey(), r.get("sql").getAsBoolean() ? MessageSelector.bySql(filter) : MessageSelector.byTag(filter));
    }
    consumer.start();
    pullers.put(name, consumer);
  }

  private static Message messageOf(JsonObject r) {
    Message message = new Message(r.get("topic").getAsString(), Base64.getDecoder().decode(r.get("body").getAsString()));
    if (r.has("tag")) {
      message.setTags(r.get("tag").getAsString());
    }
    if (r.has("keys")) {
      message.setKeys(Arrays.asList(GSON.fromJson(r.get("keys"), String[].class)));
    }
    if (r.has("message_group")) {
      message.putUserProperty("__SHARDINGKEY", r.get("message_group").getAsString());
    }
    if (r.has("delay_level")) {
      message.setDelayTimeLevel(r.get("delay_level").getAsInt());
    }
    if (r.has("deliver_at_ms")) {
      message.getProperties().put("TIMER_DELIVER_MS", r.get("deliver_at_ms").getAsString());
    }
    if (r.has("properties")) {
      for (Map.Entry<String, JsonElement> entry : r.getAsJsonObject("properties").entrySet()) {
        message.putUserProperty(entry.getKey(), entry.getValue().getAsString());
      }
    }
    return message;
  }

  private static SendResult sendAsync(DefaultMQProducer producer, Message message) throws Exception {
    CompletableFuture<SendResult> result = new CompletableFuture<>();
    producer.send(message, new SendCallback() {
      @Override
      public void onSuccess(SendResult sent) {
        result.complete(sent);
      }

      @Override
      public void onException(Throwable problem) {
        result.completeExceptionally(problem);
      }
    });
    return result.get(30, TimeUnit.SECONDS);
  }

  // What a program finds out about the queue `queue`, and about the message that it has sent there last.
  private static void look(JsonObject r, DefaultMQProducer producer, JsonObject reply) throws Exception {
    String topic = r.get("topic").getAsString();
    MessageQueue queue = null;
    for (MessageQueue each : producer.fetchPublishMessageQueues(topic)) {
      if (each.getQueueId() == r.get("queue").getAsInt()) {
        queue = each;
      }
    }
    reply.addProperty("min_offset", producer.minOffset(queue));
    reply.addProperty("max_offset", producer.maxOffset(queue));
    reply.addProperty("offset_of_begin", producer.searchOffset(queue, 0));
    reply.addProperty("offset_of_now", producer.searchOffset(queue, System.currentTimeMillis() + 60_000));
    reply.addProperty("earliest_ms", producer.earliestMsgStoreTime(queue));
    reply.add("by_place", describe(producer.viewMessage(topic, r.get("offset_message_id").getAsString())));
    reply.add("by_id", describe(producer.viewMessage(topic, r.get("message_id").getAsString())));
    JsonArray found = new JsonArray();
    producer.queryMessage(topic, r.get("key").getAsString(), 32, 0, Long.MAX_VALUE).getMessageList()
        .forEach(message -> found.add(describe(message)));
    reply.add("by_key", found);
  }

  // `how`: sync, async, one_way, batch (of `count` messages), queue (the chosen one), key (its hash chooses), request (and waits for the reply), prepare (for "commit").
  void send(JsonObject r, JsonObject reply) throws Exception {
    DefaultMQProducer producer = producers.get(r.get("client").getAsString());
    Message message = messageOf(r);
    SendResult sent = null;
    switch (r.has("half") ? "half" : r.has("how") ? r.get("how").getAsString() : "sync") {
      case "half":
        sent = producer.sendMessageInTransaction(message, r.get("half").getAsString());
        break;
      case "prepare":
        sent = TwoPhaseSink.prepare(producer, message);
        break;
      case "async":
        sent = sendAsync(producer, message);
        break;
      case "one_way":
        producer.sendOneway(message);
        break;
      case "request":
        reply.addProperty("reply", Base64.getEncoder().encodeToString(producer.request(message, 20_000).getBody()));
        break;
      case "queue":
        // Counted over all shards, in the order of their names.
        sent = producer.send(message, (queues, ignored, number) -> queues.stream().sorted().skip((Integer) number).findFirst().orElseThrow(),
            r.get("queue").getAsInt());
        break;
      case "key":
        sent = producer.send(message, new SelectMessageQueueByHash(), r.get("key").getAsString());
        break;
      case "batch":
        List<Message> batch = new ArrayList<>();
        for (int i = 0; i < r.get("count").getAsInt(); ++i) {
          batch.add(messageOf(r));
        }
        sent = producer.send(batch);
        break;
      default:
        sent = producer.send(message);
    }
    if (sent != null) {
      describe(sent, reply);
    }
  }

  static void describe(SendResult sent, JsonObject reply) {
    if (sent.getSendStatus() != SendStatus.SEND_OK) {
      throw new IllegalStateException("not sent: " + sent);
    }
    reply.addProperty("message_id", sent.getMsgId());
    reply.addProperty("queue", sent.getMessageQueue().getQueueId());
    reply.addProperty("broker", sent.getMessageQueue().getBrokerName());
    reply.addProperty("offset", sent.getQueueOffset());
    reply.addProperty("offset_message_id", sent.getOffsetMsgId());
    reply.add("recall_handle", GSON.toJsonTree(sent).getAsJsonObject().get("recallHandle")); // Version 4 has none.
  }

  // `count` messages of the topic's only queue, from `offset` on; `client` is "lite" or "older".
  @SuppressWarnings("deprecation")
  private static List<MessageExt> pull(JsonObject r) throws Exception {
    String topic = r.get("topic").getAsString();
    var older = new org.apache.rocketmq.client.consumer.DefaultMQPullConsumer(r.get("group").getAsString());
    older.setNamesrvAddr(r.get("endpoint").getAsString());
    older.start();
    MessageQueue queue = older.fetchSubscribeMessageQueues(topic).iterator().next();
    if (r.get("client").getAsString().equals("older")) {
      return older.pull(queue, "*", r.get("offset").getAsLong(), r.get("count").getAsInt()).getMsgFoundList();
    }
    older.shutdown();
    DefaultLitePullConsumer lite = new DefaultLitePullConsumer(r.get("group").getAsString());
    lite.setNamesrvAddr(r.get("endpoint").getAsString());
    // In the client, a seek races with a pull that is under way, whose messages may then come first. So none begins before the seek.
    List<MessageQueue> queues = List.of(queue);
    lite.assign(queues);
    lite.pause(queues);
    lite.start();
    lite.seek(queue, r.get("offset").getAsLong());
    lite.resume(queues);
    List<MessageExt> pulled = new ArrayList<>();
    while (pulled.size() < r.get("count").getAsInt()) {
      pulled.addAll(lite.poll());
    }
    return pulled;
  }

  void stop(String client) {
    if (producers.containsKey(client)) {
      producers.remove(client).shutdown();
    } else if (pullers.containsKey(client)) {
      pullers.remove(client).shutdown();
    } else {
      consumers.remove(client).shutdown();
    }
  }

  private void execute(JsonObject r, JsonObject reply) throws Exception {
    String client = r.get("client").getAsString();
    switch (r.get("op").getAsString()) {
      case "start":
        start(r);
        break;
      case "send":
        send(r, reply);
        break;
      case "commit":
        TwoPhaseSink.commit(producers.get(client), r.getAsJsonObject("sent"));
        break;
      case "receive":
        reply.add("messages", GSON.toJsonTree(pullers.get(client).poll(200).stream().map(ClassicAgent::describe).toArray()));
        break;
      case "look":
        look(r, producers.get(client), reply);
        break;
      case "pull":
        reply.add("messages", GSON.toJsonTree(pull(r).stream().map(ClassicAgent::describe).toArray()));
        break;
      case "recall":
        reply.addProperty("message_id", (String) DefaultMQProducer.class.getMethod("recallMessage", String.class, String.class)
            .invoke(producers.get(client), r.get("topic").getAsString(), r.get("recall_handle").getAsString()));
        break;
      case "stop":
        stop(client);
        break;
      default:
        throw new IllegalArgumentException("unknown op " + r.get("op"));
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
      String cause = e.getCause() == null ? "" : "because of " + e.getCause().toString().lines().findFirst().orElse("") + ": ";
      reply.addProperty("error", cause + e);
    }
    write(reply);
  }

  public static void main(String[] args) throws Exception {
    serve(new ClassicAgent());
  }

  static void serve(ClassicAgent agent) throws Exception {
    System.setOut(System.err); // Whatever a library prints must not mix with the protocol.
    JsonObject hello = new JsonObject();
    hello.addProperty("event", "hello");
    hello.addProperty("language", System.getProperty("interop.language", "java-classic"));
    hello.addProperty("client_version", System.getProperty("interop.client_version", "unknown"));
    hello.addProperty("tls", false);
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
