import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The result of reading a key's file for the index.
struct FileReadResult {
  var indexed = IndexedKey()
  /// The error if the file cannot be read. The file is then listed with only its name and size.
  var failure: SystemError?
  /// Whether the name refers to something other than a regular file, such as a symbolic link. Although opening it
  /// fails, it does not count as an unreadable value.
  var isNotRegularFile = false
}

extension Indexer {
  func readFile(of key: Key, saved: SavedListing) -> FileReadResult {
    let path = ValuePath(key: key, slot: key.slot)
    do throws(SystemError) {
      guard let directory = try dataDirectory.directory(at: path.directories[...]) else { return FileReadResult() }
      return readFile(of: key, path.fileName, in: directory, saved: saved)
    } catch {
      return FileReadResult(failure: error)
    }
  }

  func readFile(of key: Key, _ name: String, in directory: borrowing Directory, saved: SavedListing = SavedListing())
    -> FileReadResult
  {
    do throws(SystemError) {
      guard let file = try directory.openFile(name) else { return FileReadResult() }
      let status = try file.status()
      guard case (var record, let held)? = try self.record(of: key, file, status) else { return FileReadResult() }
      let version = held?.registerValue.versionRecord
      if record.isDeletion {
        record.isMarker = version != nil
        let marker = version.map { ListedValue(marker: $0, named: key.oldVersionsStem) }
        return FileReadResult(indexed: IndexedKey(record: record, deleteMarkerEntry: marker))
      }
      if let listed = saved.listingEntry(record.state), listed.byteCount == record.valueBytes {
        return FileReadResult(indexed: IndexedKey(record: record, listingEntry: listed))
      }
      // A compressed value is listed like a plain one, without reading its bytes.
      if record.savedBytes != 0, let held, held.hasBytes {
        let listed = ListedValue(key, ValueAttribute(held), try ValueFields.read(file) ?? ValueFields())
        return FileReadResult(indexed: IndexedKey(record: record, listingEntry: listed))
      }
      return FileReadResult(
        indexed: IndexedKey(record: record, listingEntry: try listingEntry(key, file, status, version)))
    } catch {
      guard let status = try? directory.status(of: name) else { return FileReadResult(failure: error) }
      guard status.isRegular else { return FileReadResult(failure: error, isNotRegularFile: true) }
      let listed = ListedValue(
        key: key.bytes, byteCount: status.byteCount, checksum: nil,
        modifiedAt: HTTPDate(nanosecondsSince1970: status.modifiedAtNanoseconds))
      return FileReadResult(indexed: IndexedKey(listingEntry: listed), failure: error)
    }
  }

  /// Returns the index record of a file, and its accepted version if it has one. Returns nil if it is not a regular
  /// file.
  private func record(of key: Key, _ file: borrowing File, _ status: File.Status) throws(SystemError) -> (
    KeyRecord, AcceptedValue?
  )? {
    var label: CompressedFileHeader?
    let state: KeyState
    var valueBytes = status.byteCount
    var (isDeletion, accepted) = (false, AcceptedValue?.none)
    switch try records.recordedState(file, status, of: key, { label = $0.label }) {
    case .held(nil): return nil
    case .held(let held?):
      state = KeyState(key: key, ballot: held.ballot, hasBytes: held.hasBytes)
      isDeletion = held.registerValue.kind == .deletion && status.byteCount == 0
      accepted = held
      if held.hasBytes { valueBytes = held.registerValue.valueBytes }
    case .nothing:
      // Use the ballot that the file will get when it is first voted on.
      let (_, ballot) = records.derivedBlobAndBallot(ofUnrecorded: status)
      state = KeyState(key: key, ballot: ballot, hasBytes: true)
      label = try CompressedFileHeader.read(file, status, nil)
    }
    valueBytes = label?.valueBytes ?? valueBytes
    let record = KeyRecord(
      state: state, isDeletion: isDeletion, valueBytes: valueBytes,
      savedBytes: valueBytes - (label?.fileBytes ?? status.byteCount))
    return (record, accepted)
  }

  /// Returns the listing entry of a value. A damaged value is listed too, with only its file's size and time and its
  /// version record.
  private func listingEntry(_ key: Key, _ file: consuming File, _ status: File.Status, _ version: VersionRecord?)
    throws(SystemError) -> ListedValue?
  {
    do throws(StoreError) {
      guard let value = try StoredValue.read(file, status, of: key) else { return nil }
      return ListedValue(key: key.bytes, value.head)
    } catch {
      if case .failed(let error) = error { throw error }
      let modifiedAt = HTTPDate(nanosecondsSince1970: status.modifiedAtNanoseconds)
      var damaged = ListedValue(damaged: key.bytes, byteCount: status.byteCount, modifiedAt: modifiedAt)
      damaged.versionRecord = version
      return damaged
    }
  }
}
