import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

// Uses the manual's FulmarContainer in both of its ways.
class UseContainer {
  static final byte[] ORDER = "order 17".getBytes(UTF_8);

  static void official(String endpoint) throws Exception {
    var provider = ClientServiceProvider.loadService();
    var configuration = ClientConfiguration.newBuilder().setEndpoints(endpoint).enableSsl(false).build();
    try (var producer = provider.newProducerBuilder().setClientConfiguration(configuration).build();
        var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup("billing").setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of("orders", FilterExpression.SUB_ALL)).build()) {
      producer.send(provider.newMessageBuilder().setTopic("orders").setBody(ORDER).build());
      System.out.println("official: " + UTF_8.decode(consumer.receive(1, Duration.ofSeconds(30)).get(0).getBody()));
    }
  }

  static void classic(String endpoint) throws Exception {
    var producer = new DefaultMQProducer("shop");
    producer.setNamesrvAddr(endpoint);
    producer.start();
    try {
      // The container's own address is reachable from here too, so a send alone would prove nothing.
      var routes = producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
      String told = routes.getTopicRouteInfoFromNameServer("orders", 30_000).getBrokerDatas().get(0).selectBrokerAddr();
      if (!told.equals(endpoint)) throw new AssertionError("the route names " + told + " and not " + endpoint);
      System.out.println("classic: " + producer.send(new Message("orders", ORDER), 30_000).getSendStatus());
    } finally {
      producer.shutdown();
    }
  }

  public static void main(String[] arguments) throws Exception {
    try (var container = new FulmarContainer()) {
      container.start();
      official(container.endpoint());
    }
    try (var container = new FulmarContainer().forClassicClients()) {
      container.start();
      classic(container.endpoint());
    }
    System.exit(0);
  }
}
