"""HTTP/2 as h2spec judges it: a public test of servers, which sends what no library would."""

import os
import shutil
import subprocess
import xml.etree.ElementTree

from harness import ROOT, Skip, case, check, same

# Each waits for its answer for so long; only the differences below use it up.
SECONDS = 5
# Frames for a stream that is over are ignored: a client may have sent them before it heard of the end. To tell these from
# a mistake, the server would have to remember the streams of each connection, which are up to 100,000 at once. A client
# that keeps to the protocol notices no difference.
IGNORED = {
    "http2/5.1 closed: Sends a DATA frame after sending RST_STREAM frame",
    "http2/5.1 closed: Sends a HEADERS frame after sending RST_STREAM frame",
    "http2/5.1 closed: Sends a DATA frame",
    "http2/5.1 closed: Sends a HEADERS frame",
    # A smaller number than that of an earlier stream looks the same.
    "http2/5.1.1 Sends stream identifier that is numerically smaller than previous",
}
# The answer may have ended the stream before the frame comes.
IGNORED_AFTER_A_QUICK_ANSWER = {
    "http2/5.1 half closed (remote): Sends a DATA frame",
    "http2/5.1 half closed (remote): Sends a HEADERS frame",
    'http2/6.1 Sends a DATA frame on the stream that is not in "open" or "half-closed (local)" state',
    # 100,000 streams can take longer than h2spec waits.
    "http2/5.1.2 Sends HEADERS frames that causes their advertised concurrent stream limit to be exceeded",
}
# The 100,000 streams of 5.1.2 come last: a slow server is still busy with them when h2spec goes on.
RUNS = [
    ["hpack", "http2/5.3", "http2/5.4", "http2/5.5", "http2/6", "http2/7", "http2/8"],
    # Its oversized frame has five headers of this length, whatever the server allows. They must exceed our 64 KiB.
    ["--max-header-length=20000", "http2/4.2"],
    ["generic", "http2/3", "http2/4.1", "http2/4.3", "http2/5.1"],
]


def run_h2spec(program, server, sections, report):
    """The cases that it ran, by their names."""
    host, port = server.endpoint.split(":")
    done = subprocess.run(
        [program, "--host", host, "--port", port, "--timeout", str(SECONDS), "--junit-report", report, *sections],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    check(report.exists(), "h2spec wrote no report:", done.stdout[-1000:], done.stderr[-1000:])
    return {
        f"{one.get('package')} {one.get('classname')}": one
        for one in xml.etree.ElementTree.parse(report).iter("testcase")
    }


@case("h2spec finds only the differences from the standard of HTTP/2 that are listed here with their reason")
def _(context):
    program = shutil.which("h2spec", path=f"{ROOT}/build/tools/bin:{os.environ['PATH']}")
    if program is None:
        raise Skip("h2spec is not installed: tools/install-deps grpcurl")
    server = context.server()
    cases = {}
    for number, sections in enumerate(RUNS):
        cases |= run_h2spec(program, server, sections, context.dir / f"h2spec-{number}.xml")
    found = {name: one.findtext("error") for name, one in cases.items() if one.find("error") is not None}
    check(len(cases) > 140, "only", len(cases), "cases ran")
    known = IGNORED | IGNORED_AFTER_A_QUICK_ANSWER
    same({name: said for name, said in found.items() if name not in known}, {}, "new differences")
    same(IGNORED - found.keys(), set(), "take these from the list: they are gone")
    server.ctl("--timeout", "50s", "send", "t", "it goes on serving")
