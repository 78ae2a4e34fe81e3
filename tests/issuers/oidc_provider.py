"""The npm package oidc-provider. Its access tokens have the type at+jwt, and are signed with an elliptic curve."""

import pathlib
import shutil

from issuers.base import Issuer, installed


class OidcProvider(Issuer):
    def __init__(self, directory, port):
        super().__init__(directory)
        self.port, self.url = port, f"https://127.0.0.1:{port}"

    def start(self):
        (self.directory / "node_modules").symlink_to(installed("node/node_modules"))
        script = shutil.copy(pathlib.Path(__file__).with_name("oidc-provider.mjs"), self.directory)
        self.launch("oidc-provider", "node", script, self.port, self.certificate, self.key)
        self.wait_for(f"{self.url}/.well-known/openid-configuration")

    def token(self, scope):
        form = {"grant_type": "client_credentials", "client_id": "shop", "client_secret": "the secret of shop"}
        return self.call(f"{self.url}/token", form={**form, "scope": scope})["access_token"]
