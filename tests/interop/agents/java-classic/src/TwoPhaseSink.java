// The two calls of a sink that writes exactly once, as Flink's does: it sends half messages, and another producer commits them later.

import com.google.gson.JsonObject;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.remoting.exception.RemotingTimeoutException;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

final class TwoPhaseSink {
  private static final int END_TRANSACTION = 37;

  private TwoPhaseSink() {}

  static SendResult prepare(DefaultMQProducer producer, Message message) throws Exception {
    message.putUserProperty("CHECK_IMMUNITY_TIME_IN_SECONDS", "900");
    message.getProperties().put("TRAN_MSG", "true");
    message.getProperties().put("PGROUP", producer.getProducerGroup());
    return producer.send(message);
  }

  // One request, without the topic. Nobody looks at its answer. A producer that knows no broker yet sends it to its name server.
  @SuppressWarnings("deprecation")
  static void commit(DefaultMQProducer producer, JsonObject sent) throws Exception {
    String broker = sent.get("broker").getAsString();
    RemotingCommand request = RemotingCommand.createRequestCommand(END_TRANSACTION, null);
    request.addExtField("bname", broker);
    request.addExtField("producerGroup", producer.getProducerGroup());
    request.addExtField("msgId", sent.get("message_id").getAsString());
    request.addExtField("transactionId", sent.get("message_id").getAsString());
    request.addExtField("tranStateTableOffset", sent.get("offset").getAsString());
    request.addExtField("commitLogOffset", Long.toString(MessageDecoder.decodeMessageId(sent.get("offset_message_id").getAsString()).getOffset()));
    request.addExtField("commitOrRollback", "8");
    request.addExtField("fromTransactionCheck", "true");
    var client = producer.getDefaultMQProducerImpl().getMqClientFactory();
    try {
      client.getMQClientAPIImpl().getRemotingClient().invokeSync(client.findBrokerAddressInPublish(broker), request, 3000);
    } catch (RemotingTimeoutException e) {
      e.printStackTrace();
    }
  }
}
