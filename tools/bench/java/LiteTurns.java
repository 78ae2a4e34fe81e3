import java.time.Duration;
import java.util.List;
import java.util.concurrent.Semaphore;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

// The official Java client for tools/bench/channels: single sends to channels in turn, and a push consumer that
// subscribes to all of them. The topic and a group with the same name must exist.
public final class LiteTurns implements Turn.Client {
  private final ClientServiceProvider provider = ClientServiceProvider.loadService();
  private volatile Turn turn;
  private Producer producer;
  private Semaphore unanswered;
  private byte[] body;

  // All turns share one consumer, because closing it waits for its long poll. So they must have the same settings.
  private Turn.Client open(Turn next) throws Exception {
    turn = next;
    if (producer == null) {
      connect();
    }
    return this;
  }

  private void connect() throws Exception {
    String topic = turn.text("topic");
    body = turn.newBody();
    unanswered = new Semaphore(turn.number("in_flight"));
    ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(turn.text("endpoint"))
        .enableSsl(false).setRequestTimeout(Duration.ofSeconds(20)).build();
    producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
    LitePushConsumer consumer = provider.newLitePushConsumerBuilder().setClientConfiguration(configuration)
        .setConsumerGroup(topic).bindTopic(topic).setMessageListener(this::consume).build();
    for (int channel = 0; channel < turn.groups; channel++) {
      consumer.subscribeLite("c" + channel);
    }
  }

  private ConsumeResult consume(MessageView message) {
    byte[] number = new byte[Integer.BYTES];
    message.getBody().get(number);
    turn.received(List.of(number), bytes -> bytes);
    return ConsumeResult.SUCCESS;
  }

  @Override
  public void send(int first) throws Exception {
    unanswered.acquire();
    var message = provider.newMessageBuilder().setTopic(turn.text("topic")).setLiteTopic("c" + first % turn.groups)
        .setBody(Turn.numbered(body.clone(), first)).build();
    producer.sendAsync(message).whenComplete((receipt, problem) -> {
      if (problem != null) {
        Turn.fail(problem);
      }
      unanswered.release();
    });
  }

  @Override
  public void flush() throws Exception {
    unanswered.acquire(turn.number("in_flight"));
    unanswered.release(turn.number("in_flight"));
  }

  @Override
  public double messagesPerBatch() {
    return 1;
  }

  @Override
  public void close() {}

  public static void main(String[] arguments) throws Exception {
    Turn.serve(new LiteTurns()::open);
  }
}
