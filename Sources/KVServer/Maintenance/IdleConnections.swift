import KVReplica

/// Closes connections to other nodes that have been idle too long.
struct IdleConnections: Worker {
  let pool: PeerPool
  let pace: Duration

  mutating func step() async { pool.closeExpired() }
}
