"""Generates dnc_client/models.py from the OpenAPI document whenever the package is built."""

import subprocess
import sys
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

OPTIONS = """
--input openapi.json --input-file-type openapi --output src/dnc_client/models.py --openapi-scopes schemas paths parameters
--use-operation-id-as-name --output-model-type typing.TypedDict --no-use-closed-typed-dict --target-python-version 3.11
--use-schema-description --use-field-description --disable-timestamp --formatters builtin
"""


# The number of type parameters differs between hatchling's versions.
class GenerateModels(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        # The warnings are about dnc's own string formats, which become str.
        subprocess.run([sys.executable, "-W", "ignore::UserWarning", "-m", "datamodel_code_generator", *OPTIONS.split()], cwd=self.root, check=True)
