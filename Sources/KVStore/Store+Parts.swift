/// The types that work on a store. None has a state of its own.
extension Store {
  package var records: KeyRecords { KeyRecords(store: self) }
  package var acceptor: AcceptorFiles { AcceptorFiles(store: self) }
  package var blobs: StagedBlobs { StagedBlobs(store: self) }
  package var groupFiles: GroupFiles { GroupFiles(store: self) }
  package var indexer: Indexer { Indexer(store: self) }
  package var audit: IndexAudit { IndexAudit(store: self) }
  package var keyLogWriter: KeyLogWriter { KeyLogWriter(store: self) }
  package var verifier: Verifier { Verifier(store: self) }
  package var cacheFiles: CacheFiles { CacheFiles(store: self) }
  package var joining: Joining { Joining(store: self) }
  package var shelves: Shelves { Shelves(dataDirectory: dataDirectory, syncs: syncs, threads: threads) }
}
