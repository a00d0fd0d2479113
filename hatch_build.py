"""The wheel has `proxy/public` as the package `duckraft` itself.

Hatchling cannot map a folder inside another mapped one. Its static `force-include` would also copy the files into an
editable installation, where they would hide the checkout.
"""

from pathlib import Path

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class PublicPackage(BuildHookInterface):
    """This hook adds the files of `proxy/public` to a wheel that is not editable."""

    def initialize(self, version, build_data):
        if version == "standard":
            build_data["force_include"][str(Path(self.root, "proxy", "public"))] = "duckraft"
