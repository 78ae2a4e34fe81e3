"""A year of ordinary life, as a seeded test. README.md says what happens in it, and what must hold."""
