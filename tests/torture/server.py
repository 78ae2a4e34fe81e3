"""A server that is killed and started again on the same data and ports."""
import json
import time

from launcher import NO_SECOND_PORT, Process, control, free_address, free_port


class Server(Process):
    def __init__(self, binaries, directory, config, environment=None, role="standalone", name="server", port=None):
        super().__init__(name, directory / f"{name}.log")
        self.binaries, self.port = binaries, port or free_port()
        self.endpoint = f"127.0.0.1:{self.port}"
        self.environment = {**NO_SECOND_PORT, **(environment or {})}
        config_file = directory / f"{name}.yaml"
        config_file.write_text(json.dumps(config, indent=2) + "\n")  # JSON is YAML
        self.command = [str(binaries / "fulmar"), role, "--listen", self.endpoint, "--metrics", free_address(),
                        "--data", str(directory / f"{name}-data"), "--config", str(config_file)]
        self.events = []  # of the checker

    def start(self):
        self.events.append({"e": "start", "t": time.monotonic_ns()})
        self.spawn(self.command, self.environment)

    def wait_serving(self):
        started = time.monotonic()
        self.wait_healthy(self.port)
        return time.monotonic() - started

    def kill(self):
        if not self.is_alive():
            raise self.error(f"it ended by itself with status {self.process.returncode}")
        self.events.append({"e": "kill", "t": time.monotonic_ns()})
        self.close()

    def control(self, *arguments):
        """fulmarctl's answer, read as JSON where it is."""
        said = control(self.binaries, self.endpoint, *arguments)
        return [json.loads(line) for line in said.splitlines()] if arguments[0] == "receive" else said
