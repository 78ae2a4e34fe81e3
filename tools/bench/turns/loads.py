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
