import KVCluster
import KVCore
import KVHTTP
import KVReplica
import KVS3

/// The S3-specific steps of completing an upload: recognizing the resulting object, and storing it.
struct MultipartKind: UploadKind {
  let values: LargeValues
  let id: String
  let request: ValueRequest
  let sources: Composition
  let properties: S3Properties
  let condition: S3Condition
  /// The object, once it is known to have been created.
  var object: S3Object?

  var restatesConditions: Bool { !condition.isEmpty }

  mutating func finding(_ present: CurrentValue) throws(ExchangeError) -> Completion.Finding {
    object = S3Object(present, madeBy: id)
    if object != nil { return .result }
    return .other(fence: present.fence, conditions: try Preconditions(s3: try condition.fields(given: present)))
  }

  mutating func store(
    _ upload: inout PartUpload, if conditions: Preconditions, as key: IdempotencyKey
  ) async throws(ExchangeError) {
    var request = request
    (request.preconditions, request.options.idempotencyKey) = (conditions, key)
    let response: Response
    do throws(ExchangeError) { response = try await values.answer(request, bytes: sources.encoded).response } catch {
      throw S3StatedBody.translatedError(error, .unsigned)
    }
    guard case .stored(_, let checksum, _, let digests, _) = response else {
      throw .broken(reason: "nothing was stored")
    }
    try request.checkLock(of: response)
    object = S3Object(properties, digests: digests, checksum)
    object?.version = response.writtenVersion
  }

  var inDoubtError: ExchangeError {
    let reason = "an earlier request may have completed the upload, and the object has been written or deleted since"
    return ExchangeError(
      S3Error(.operationAborted, "\(reason); to store it all the same, repeat with If-Match or If-None-Match"))
  }
}

extension LargeValues {
  /// Returns whether the upload is known to have created the current value of its key.
  func holdsObject(of upload: S3UploadName) async -> Bool {
    guard let present = try? await singleFiles.state(of: upload.object) else { return false }
    return S3Object(present, madeBy: upload.id) != nil
  }
}

extension S3Object {
  /// Returns nil unless the upload with the ID `upload` created the key's current value.
  init?(_ present: CurrentValue, madeBy upload: String) {
    guard let value = present.value, S3Properties(value.fields).uploadID == upload else { return nil }
    self.init(value)
  }
}
