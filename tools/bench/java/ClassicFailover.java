// Steady traffic from RocketMQ's classic Java client while a leader is killed, for tools/bench/classic:
// ClassicFailover NAME_SERVER LEADER_PID. The topic `bench` exists. Prints one line of JSON.

import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

public final class ClassicFailover {
  // Seconds since the clients began. They ask for routes every 30 s, so the kill is in the middle between two times.
  private static final double KILL_AT = 15, END_AT = 100;
  private static final double SLOW = 0.9; // for one message
  private final long began = System.nanoTime();
  private final Map<Integer, Double> sentAt = new HashMap<>(); // of those that were acknowledged
  private final Map<Integer, Double> cameAt = new ConcurrentHashMap<>();
  private double hinderedUntil = KILL_AT;
  private int number;
  private int failed;

  private double now() {
    return (System.nanoTime() - began) / 1e9;
  }

  private void startConsumer(String nameServer) throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("bench");
    consumer.setNamesrvAddr(nameServer);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe("bench", "*");
    consumer.setMessageListener((MessageListenerConcurrently) (messages, context) -> {
      for (MessageExt message : messages) cameAt.putIfAbsent(ByteBuffer.wrap(message.getBody()).getInt(), now());
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
  }

  private static boolean send(DefaultMQProducer producer, int number) {
    try {
      Message message = new Message("bench", ByteBuffer.allocate(1024).putInt(number).array());
      return producer.send(message).getSendStatus() == SendStatus.SEND_OK;
    } catch (Exception refused) {
      return false;
    }
  }

  private void sendUntil(DefaultMQProducer producer, double end) throws InterruptedException {
    while (now() < end) {
      double at = now();
      boolean sent = send(producer, ++number);
      if (sent) sentAt.put(number, at);
      if (!sent) failed++;
      if (!sent || now() - at > SLOW) hinderedUntil = Math.max(hinderedUntil, now());
      Thread.sleep(20);
    }
  }

  private void report() {
    double lateUntil = hinderedUntil;
    int missing = 0;
    for (Map.Entry<Integer, Double> sent : sentAt.entrySet()) {
      Double came = cameAt.get(sent.getKey());
      if (came == null) missing++;
      else if (came - sent.getValue() > SLOW) lateUntil = Math.max(lateUntil, came);
    }
    System.out.printf(Locale.ROOT, "{\"send_s\":%.1f,\"receive_s\":%.1f,\"failed\":%d,\"missing\":%d}%n",
        hinderedUntil - KILL_AT, lateUntil - KILL_AT, failed, missing);
  }

  public static void main(String[] args) throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer("bench");
    producer.setNamesrvAddr(args[0]);
    producer.start();
    ClassicFailover bench = new ClassicFailover();
    bench.startConsumer(args[0]);
    bench.sendUntil(producer, KILL_AT);
    bench.failed = 0;
    ProcessHandle.of(Long.parseLong(args[1])).orElseThrow().destroyForcibly();
    bench.sendUntil(producer, END_AT);
    while (!bench.cameAt.keySet().containsAll(bench.sentAt.keySet()) && bench.now() < END_AT + 30) Thread.sleep(100);
    bench.report();
    Runtime.getRuntime().halt(0);
  }
}
