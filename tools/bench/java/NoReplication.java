import org.apache.rocketmq.store.ha.DefaultHAService;

// RocketMQ's broker listens for followers on all interfaces, whatever its bindAddress is. This plug-in opens no port.
public final class NoReplication extends DefaultHAService {
  @Override
  public void start() {}
}
