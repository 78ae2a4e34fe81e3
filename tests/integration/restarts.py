"""What clients notice when a broker dies and comes back."""
import signal
import threading

from harness import case, check, same, until


@case("behind a gateway no send fails while the only broker is killed and started again", gate=True)
def _(context):
    offset = context.server(role="offset")
    registry = context.server("--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    broker = context.server("--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint, role="broker")
    broker.listen = broker.endpoint  # for its next lives
    until(lambda: registry.cluster()["shards"], 10, "the broker has announced itself")
    registry.ctl("topic", "create", "t")
    sent, failed, enough = [], [], threading.Event()

    def send(producer):
        for i in range(10_000):
            if enough.is_set():
                return
            done = registry.run_ctl("--timeout", "20s", "send", "t", f"{producer} {i}")
            (failed.append(done.stderr) if done.returncode else sent.append(f"{producer} {i}"))

    producers = [threading.Thread(target=send, args=(name,)) for name in "ab"]
    for producer in producers:
        producer.start()
    try:
        for _ in range(2):
            until(lambda: sent or failed, 20, "sends begin")
            before, waited = len(sent), registry.metric("fulmar_gateway_waited_calls_total")
            broker.stop(signal.SIGKILL)
            until(lambda: failed or registry.metric("fulmar_gateway_waited_calls_total") > waited, 20, "a send waits")
            broker.start()
            until(lambda: failed or len(sent) > before + 4, 20, "sends go on")
    finally:
        enough.set()
        for producer in producers:
            producer.join()
    same(failed, [], "failed sends")
    received = {one["body"] for one in registry.json("receive", "t", "--group", "g", "--max", 10000, "--wait", "2s", "--ack")}
    check(received >= set(sent), "not delivered:", set(sent) - received)
