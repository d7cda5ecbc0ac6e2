"""What the comparisons share: options, servers, rounds, load generators and results."""
