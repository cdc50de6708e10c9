import KVCore
import KVHTTP

extension HTTPTarget {
  /// Whether the query may mean something to kvnode. Other queries are not decoded, since they need not be well-formed.
  var hasKnownParameter: Bool {
    encodedParameters.contains { parameter in
      let name = String(decoding: parameter.prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self)
      return Self.reservedParameters.contains(name) || name == ReadPass.parameter || name.contains("%")
        || VersionRequest.isRequested(by: parameter)
    }
  }

  /// Whether the query has only tracking parameters that other sites add to links, such as `utm_source=mail`.
  /// Parameters with one-character names, such as `v=` and `_=`, indicate a request for a value.
  var hasOnlyTrackingParameters: Bool {
    !hasKnownParameter && encodedParameters.allSatisfy { $0.dropFirst(2).contains(UInt8(ascii: "=")) }
  }
}

extension HTTPRequestHead {
  private static let healthPrefix = Array("/minio/health/".utf8)

  /// Whether this is a health probe from a tool made for MinIO. Excludes `maintenance=true`, which asks whether the
  /// host can be stopped, and requests from kvctl, for which the path is a key.
  package var isHealthProbeOfMinIO: Bool {
    guard target.path.starts(with: Self.healthPrefix), method == "GET" || method == "HEAD" else { return false }
    return NodeRequest(probeOfMinIO: target.path.dropFirst()) != nil
      && fields["User-Agent"]?.hasPrefix("kvctl/") != true
      && !target.encodedParameters.contains { $0.elementsEqual("maintenance=true".utf8) }
  }
}

extension NodeRequest {
  /// Creates the health request that corresponds to a MinIO path such as `minio/health/live`.
  package init?(probeOfMinIO key: some Collection<UInt8>) {
    switch String(decoding: key, as: UTF8.self) {
    case "minio/health/live", "minio/health/ready": self = .health
    case "minio/health/cluster": self = .reach(.writeAll)
    case "minio/health/cluster/read": self = .reach(.readAll)
    default: return nil
    }
  }
}

extension HTTPFields {
  /// The reason to reject an S3 request whose body would otherwise be stored although it is partial or unverified; nil
  /// if there is none.
  package var unsupportedUpload: String? {
    if all("Upload-Complete").contains(where: { $0.hasPrefix("?0") }) {
      return "a value cannot be uploaded in parts by Upload-Complete; nothing was done"
    }
    if all("Upload-Offset").contains(where: { $0 != "0" }) {
      return "a value cannot be continued at an Upload-Offset; nothing was done"
    }
    return unsupportedProtocolReason ?? uncheckedTrailer
  }

  /// The reason to reject a request of an unsupported upload protocol, whose body would otherwise be stored although it
  /// is partial or unverified; nil if there is none.
  var unsupportedProtocolReason: String? {
    guard contains(prefix: "upload-") else { return nil }
    var reason: String?
    // URLSession of iOS 17 adds ?0 to ordinary uploads.
    if all("Upload-Incomplete").contains(where: { $0.prefix { $0 != ";" } != "?0" }) {
      reason = "Upload-Incomplete (interop version 3) is not supported: use Upload-Complete"
    } else if contains("Upload-Concat") {
      reason = "Upload-Concat is not supported: send one upload, without parallelUploads"
    } else if contains("Upload-Checksum") {
      reason = "Upload-Checksum is not checked: state Repr-Digest in the first request"
    }
    return reason.map { "\($0); nothing was done" }
  }

  /// Whether the fields of a plain PUT say that its body is not the whole value.
  var indicatesPartialBody: Bool {
    guard contains(prefix: "upload-") else { return false }
    let (whole, content) = (self["Upload-Length"], self["Content-Length"])
    return all("Upload-Offset").contains { $0 != "0" } || whole != nil && content != nil && whole != content
  }

  /// The reason to reject a request that announces a digest in a trailer, which would not be verified; nil if there is
  /// none.
  var uncheckedTrailer: String? {
    if all("Trailer").contains(where: { ["digest", "content-md5"].contains(where: $0.lowercased().contains) }) {
      return "a digest behind the value is not checked: send it in the head; nothing was done"
    }
    return nil
  }
}
