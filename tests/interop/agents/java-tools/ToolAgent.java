import com.google.gson.Gson;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Runs many commands of mqadmin in one virtual machine, beside an application with message traces whose queues the server assigns.
 * Each line of input is a JSON list of words; each line of output is a JSON string with what the command has printed.
 * It runs from its source, with the jars of java-classic. Its argument is the secret of the users "admin" and "app".
 */
public class ToolAgent extends MQAdminStartup {
  private final Queue<String> seen = new ConcurrentLinkedQueue<>();
  private final RPCHook admin;
  private final RPCHook app;
  private final DefaultMQProducer producer;

  ToolAgent(String secret) throws Exception {
    admin = new AclClientRPCHook(new SessionCredentials("admin", secret));
    app = new AclClientRPCHook(new SessionCredentials("app", secret));
    producer = new DefaultMQProducer("senders", app, true, null);
    producer.setSendMsgTimeout(30_000);
    producer.start();
  }

  // The body "bad" always fails.
  private void consume(String group, String topic) throws Exception {
    var consumer = new DefaultMQPushConsumer(group, app, new AllocateMessageQueueAveragely(), true, null);
    consumer.setClientRebalance(false);
    consumer.subscribe(topic, "*");
    consumer.setMessageListener((MessageListenerConcurrently) (messages, context) -> {
      MessageExt message = messages.get(0);
      String body = new String(message.getBody());
      String how = message.getProperty("POP_CK") == null ? "pulled" : "popped";
      seen.add(String.join("/", group, how, body, String.valueOf(message.getReconsumeTimes())));
      return body.equals("bad") ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
    System.out.print(consumer.buildMQClientId());
  }

  private void run(String[] words) throws Exception {
    switch (words[0]) {
      case "consume" -> consume(words[1], words[2]);
      case "send" -> System.out.print(producer.send(new Message(words[1], words[2].getBytes())).getMsgId());
      case "seen" -> System.out.print(String.join(" ", seen));
      default -> {
        SUB_COMMANDS.clear(); // Some keep the client that they have shut down.
        main0(words, admin);
      }
    }
  }

  public static void main(String[] args) {
    try {
      serve(args[0]);
    } catch (Exception e) {
      e.printStackTrace();
    }
    Runtime.getRuntime().halt(0);
  }

  private static void serve(String secret) throws Exception {
    PrintStream out = System.out;
    var printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true));
    var agent = new ToolAgent(secret);
    System.setErr(System.out);
    var gson = new Gson();
    var in = new BufferedReader(new InputStreamReader(System.in));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      printed.reset();
      try {
        agent.run(gson.fromJson(line, String[].class));
      } catch (Exception e) {
        e.printStackTrace();
      }
      out.println(gson.toJson(printed.toString()));
    }
  }
}
