"""The loads by which builds are compared, as arguments of fulmar-bench."""

STREAM = ["end-to-end", "--stream", "--connections=1"]
KIBIBYTE = [*STREAM, "--batch=128", "--max-ahead=20480"]
SINGLE = ["end-to-end", "--receives=8"]

LOADS = {
    "100 B": [*STREAM, "--body-bytes=100", "--batch=1024", "--max-ahead=163840"],
    "1 KiB": KIBIBYTE,
    "groups": [*KIBIBYTE, "--type=fifo", "--message-groups=1000"],
    "single": SINGLE,
    "delayed": [*SINGLE, "--type=delay"],
    "light": ["end-to-end", "--rate=1000"],
    "single in groups": [*SINGLE, "--type=fifo"],
    "single in one group": [*SINGLE, "--type=fifo", "--message-groups=1"],
    "send only": ["send", "--in-flight=64"],
    "send batches": ["send", "--in-flight=64", "--batch=32"],
}
# These run through a gateway to three replicas.
REPLICATED = {f"replicated {name}": LOADS[name] for name in ("1 KiB", "single", "light")}
PEERS = {
    "single": SINGLE,
    "light": LOADS["light"],
    "batches": [*SINGLE, "--connections=1", "--batch=128", "--max-ahead=20480"],
    "1 KiB": KIBIBYTE,
}
# These run on three peers: all at the leader, or with a connection and as many receives at each peer.
AT_LEADER = {f"peers {name}": load for name, load in PEERS.items()}
SPREAD = {
    f"spread {name}": [
        *(word for word in load if not word.startswith(("--connections", "--receives"))),
        "--connections=3",
        "--receives=3" if "--stream" in load else "--receives=9",
    ]
    for name, load in PEERS.items()
}
