"""The `console` blocks of a page of the manual: commands that start with `$ `, each followed by its output."""

import re
from dataclasses import dataclass

SEPARATOR = "=== next command"
# A here-document, or lines that end with a backslash.
COMMAND = re.compile(r"[^\n]*<<'?END'?\n.*?\nEND\n|(?:[^\n]*\\\n)*[^\n]*\n", re.DOTALL)


@dataclass(frozen=True)
class Step:
    command: str
    output: str

    def matches(self, printed: str) -> bool:
        """In the page, `...` stands for any text, and a line with only that for any lines."""
        lines = [line.rstrip() for line in self.output.rstrip().splitlines()]
        pattern = "".join("(?:.*\n)*" if line.strip() == "..." else re.escape(line).replace(r"\.\.\.", ".*") + "\n" for line in lines)
        return re.fullmatch(pattern, "".join(line.rstrip() + "\n" for line in printed.rstrip().splitlines())) is not None


def parse(page: str) -> list[Step]:
    blocks = "".join(re.findall(r"(?ms)^```console\n(.*?)^```", page))
    steps = []
    for text in re.split(r"(?m)^\$ ", blocks)[1:]:
        command = COMMAND.match(text)
        assert command, text
        steps.append(Step(command[0], text[command.end() :]))
    return steps


def script(steps: list[Step]) -> str:
    return "exec 2>&1\n" + "".join(f"echo '{SEPARATOR}'\n{step.command}" for step in steps)


def differences(steps: list[Step], printed: str) -> str:
    """The commands whose output is not the page's, with what they printed when their `script` ran."""
    outputs = printed.split(SEPARATOR + "\n")[1:]
    assert len(outputs) == len(steps), printed
    return "".join(f"$ {step.command}{output}\n" for step, output in zip(steps, outputs, strict=True) if not step.matches(output))
