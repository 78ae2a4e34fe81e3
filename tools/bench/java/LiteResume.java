import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.java.message.MessageViewImpl;

// For tools/bench/resume-by-offset: sends ten words to each of nine channels in turn, and resumes some of them by offset.
// The arguments are an endpoint, and the name of a topic and a group that exist.
public final class LiteResume {
  private static final int CHANNELS = 9;
  private static final int WORDS = 10;
  private static final long[] OFFSETS = {6, 0, 1, 9, 10};

  public static void main(String[] arguments) throws Exception {
    String topic = arguments[1];
    ClientServiceProvider provider = ClientServiceProvider.loadService();
    ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(arguments[0])
        .enableSsl(false).setRequestTimeout(Duration.ofSeconds(20)).build();
    Producer producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
    for (int i = 0; i < CHANNELS * WORDS; i++) {
      send(provider, producer, topic, i % CHANNELS, "word-" + i / CHANNELS);
    }

    BlockingQueue<String> received = new LinkedBlockingQueue<>();
    LitePushConsumer consumer = provider.newLitePushConsumerBuilder().setClientConfiguration(configuration)
        .setConsumerGroup(topic).bindTopic(topic).setMessageListener(message -> {
          received.add(StandardCharsets.UTF_8.decode(message.getBody()) + "@" + ((MessageViewImpl) message).getOffset());
          return ConsumeResult.SUCCESS;
        }).build();
    for (int channel = 0; channel < OFFSETS.length; channel++) {
      consumer.subscribeLite("c" + channel, OffsetOption.ofOffset(OFFSETS[channel]));
      send(provider, producer, topic, channel, "end");
      List<String> words = new ArrayList<>();
      do {
        words.add(String.valueOf(received.poll(60, TimeUnit.SECONDS)));
      } while (words.get(words.size() - 1).startsWith("word"));
      System.out.println("ofOffset(" + OFFSETS[channel] + "): " + String.join(" ", words));
    }
    Runtime.getRuntime().halt(0); // Closing would wait for the long poll.
  }

  private static void send(ClientServiceProvider provider, Producer producer, String topic, int channel, String body)
      throws Exception {
    producer.send(provider.newMessageBuilder().setTopic(topic).setLiteTopic("c" + channel)
        .setBody(body.getBytes(StandardCharsets.UTF_8)).build());
  }
}
