import java.net.InetSocketAddress;
import org.apache.rocketmq.store.ha.DefaultHAService;

// RocketMQ's broker listens for followers on all interfaces, whatever its bindAddress is.
// With this plug-in, it listens on loopback, and only if it has copies.
public final class LoopbackReplication extends DefaultHAService {
  @Override
  public void start() throws Exception {
    var config = defaultMessageStore.getMessageStoreConfig();
    if (config.getTotalReplicas() == 1) {
      return;
    }
    var address = AcceptSocketService.class.getDeclaredField("socketAddressListen");
    address.setAccessible(true);
    address.set(acceptSocketService, new InetSocketAddress("127.0.0.1", config.getHaListenPort()));
    super.start();
  }
}
