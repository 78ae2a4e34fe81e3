import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Semaphore;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

// RocketMQ's classic Java client in a Turn. It keeps order by queue, so message groups mean an orderly listener.
public final class ClassicTurns implements Turn.Client, SendCallback {
  private static final int TIMEOUT_MS = 20_000;
  private static final int LARGEST_THRESHOLD = 65_535;

  private final Turn turn;
  private final String topic;
  private final byte[] body;
  private final Semaphore room;
  private final List<DefaultMQProducer> producers = new ArrayList<>();
  private final List<DefaultMQPushConsumer> consumers = new ArrayList<>();
  private final List<MessageQueue> queues;

  private ClassicTurns(Turn turn) throws Exception {
    this.turn = turn;
    topic = turn.text("topic");
    body = turn.newBody();
    room = new Semaphore(turn.number("in_flight"));
    while (producers.size() < turn.number("connections")) {
      startProducer();
    }
    DefaultMQProducer producer = producers.get(0);
    if (turn.text("create_at") != null) {
      producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl().createTopic(turn.text("create_at"),
          producer.getCreateTopicKey(), new TopicConfig(topic, Turn.QUEUES, Turn.QUEUES), TIMEOUT_MS);
    }
    queues = awaitQueues();
    while (consumers.size() < Math.min(producers.size(), queues.size())) {
      startConsumer();
    }
  }

  private <T extends ClientConfig> T configured(T client) {
    client.setNamesrvAddr(turn.text("endpoint"));
    client.setUseTLS(!turn.text("ca").isEmpty());
    client.setMqClientApiTimeout(TIMEOUT_MS);
    return client;
  }

  private void startProducer() throws MQClientException {
    DefaultMQProducer producer = configured(new DefaultMQProducer(topic));
    producer.setSendMsgTimeout(TIMEOUT_MS);
    producer.start();
    producers.add(producer);
  }

  // The name server learns of a new topic a little later.
  private List<MessageQueue> awaitQueues() throws Exception {
    for (long end = System.currentTimeMillis() + TIMEOUT_MS; ; Thread.sleep(50)) {
      try {
        return producers.get(0).fetchPublishMessageQueues(topic);
      } catch (MQClientException problem) {
        if (System.currentTimeMillis() > end) {
          throw problem;
        }
      }
    }
  }

  private void startConsumer() throws MQClientException {
    DefaultMQPushConsumer consumer = configured(new DefaultMQPushConsumer(topic));
    consumer.subscribe(topic, "*");
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    if (turn.batch > 1) {
      consumer.setPullBatchSize(1024);
      consumer.setConsumeMessageBatchMaxSize(1024);
      // At the default thresholds, the consumer would pause for 50 ms after a few batches.
      consumer.setPullThresholdForQueue(LARGEST_THRESHOLD);
      consumer.setConsumeConcurrentlyMaxSpan(LARGEST_THRESHOLD);
    }
    if (turn.groups > 0) {
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
        turn.received(messages, Message::getBody);
        return ConsumeOrderlyStatus.SUCCESS;
      });
    } else {
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
        turn.received(messages, Message::getBody);
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
      });
    }
    consumer.start();
    consumers.add(consumer);
  }

  @Override
  public void send(int first) throws Exception {
    List<Message> messages = new ArrayList<>(turn.batch);
    for (int number = first; number < first + turn.batch; number++) {
      messages.add(new Message(topic, Turn.numbered(body.clone(), number)));
    }
    MessageQueue queue = queues.get(first / turn.batch % queues.size());
    DefaultMQProducer producer = producers.get(first / turn.batch % producers.size());
    room.acquire();
    if (turn.batch == 1) {
      if (turn.number("delay_ms") > 0) {
        messages.get(0).setDelayTimeMs(turn.number("delay_ms"));
      }
      producer.send(messages.get(0), queue, this);
    } else {
      producer.send(messages, queue, this);
    }
  }

  @Override
  public void onSuccess(SendResult result) {
    if (result.getSendStatus() != SendStatus.SEND_OK) {
      Turn.fail(new IllegalStateException("a send ended with " + result.getSendStatus()));
    }
    room.release();
  }

  @Override
  public void onException(Throwable problem) {
    Turn.fail(problem);
  }

  @Override
  public void flush() throws InterruptedException {
    room.acquire(turn.number("in_flight"));
    room.release(turn.number("in_flight"));
  }

  @Override
  public double messagesPerBatch() {
    return turn.batch;
  }

  @Override
  public void close() {
    consumers.forEach(DefaultMQPushConsumer::shutdown);
    producers.forEach(DefaultMQProducer::shutdown);
  }

  public static void main(String[] args) throws Exception {
    Turn.serve(ClassicTurns::new);
  }
}
