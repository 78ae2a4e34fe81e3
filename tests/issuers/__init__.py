"""Issuers of tokens that tests start on this machine. See README.md."""
