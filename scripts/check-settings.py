"""For test-docs.sh: gives each settings block of a page to fencepost check, with the sections, files and variables that it takes for granted."""
import json, os, pathlib, re, subprocess, sys, tomllib

page, lab = map(pathlib.Path, sys.argv[1:])
(lab / "secret").write_text("A" * 32)  # a password, and a fleet's key


def toml(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(k)} = {toml(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    if isinstance(value, str):
        if value.startswith("env:"):
            os.environ.setdefault(value[4:], "A" * 32)
        for pattern, file in ("file:.*", "file:secret"), (r".*\.(crt|pem)", "any.crt"), (r".*\.key", "any.key"), (r"/.*\.state", "state"):
            if re.fullmatch(pattern, value):
                return json.dumps(file)
    return json.dumps(value)


for kind, text in re.findall(r"^```(toml|ini)\n(.*?)^```", page.read_text(), re.M | re.S):
    print(text, flush=True)
    if kind == "toml":
        settings = tomllib.loads(text)
        shards = settings.setdefault("shards", {"main": {}})
        for shard in shards.values():
            shard.setdefault("hosts", ["10.0.0.1"])
        settings.setdefault("databases", {name: {"shard": name} for name in shards})
        settings.setdefault("users", {"app": {"password": "any"}})
        text = "".join(f"{name} = {toml(section)}\n" for name, section in settings.items())
    block = lab / f"block.{kind}"
    block.write_text(text)
    if subprocess.run(["fencepost", "check", block]).returncode:
        sys.exit(1)
