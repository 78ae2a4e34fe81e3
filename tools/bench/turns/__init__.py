"""What tools/bench/versus and tools/bench/targets share: systems that take turns under a load."""
