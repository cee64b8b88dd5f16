"""The command that starts a JVM with Debian's ZooKeeper."""

import shutil
from pathlib import Path

from errors import BenchmarkError

JARS = [Path("/usr/share/java/zookeeper.jar"), Path("/usr/share/java/slf4j-simple.jar")]

# Many short-lived JVMs share few cores, so each gets one cheap compiler and one collector thread.
FLAGS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xms64m", "-Xmx256m"]


def build_java_command(log_level: str) -> list[str]:
    for jar in JARS:
        if not jar.exists():
            raise BenchmarkError(f"{jar} is missing: install the package zookeeper")

    # Only a JDK can run a source file.
    compiler = shutil.which("javac")
    if compiler is None:
        raise BenchmarkError("`javac` is not on the PATH: install the package default-jdk-headless")

    command = [str(Path(compiler).resolve().with_name("java")), *FLAGS]
    command += ["-cp", ":".join(str(jar) for jar in JARS)]
    return [*command, f"-Dorg.slf4j.simpleLogger.defaultLogLevel={log_level}"]
