import KVHTTP

/// The metadata of a value in parts that is available without reading its part list.
///
/// The label is stored as the list's Content-Type, because every release stores, copies and lists that field.
package struct PartListMetadata: Equatable, Sendable {
  package static let mediaType = "application/vnd.kvnode.parts"
  /// The field in which a list stores the digests of the whole value. Repr-Digest cannot be used, because it would be
  /// checked against the list's own bytes.
  static let digestField = "\(ValueFields.userMetadataPrefix)Kvnode-Digest"
  /// The placeholder for an unknown checksum, because the stored form requires one.
  private static let noChecksum = ValueChecksum(high: 0, low: 0)

  /// The length of the whole value.
  package let byteCount: Int
  /// The checksum of the whole value; nil if it was lost with the extended attributes of the list's file.
  package let checksum: ValueChecksum?
  package let contentType: String?

  package init(byteCount: Int, checksum: ValueChecksum?, contentType: String?) {
    (self.byteCount, self.checksum, self.contentType) = (byteCount, checksum, contentType)
  }

  /// Nil unless the text is a label.
  package init?(parsing text: String?) {
    guard let words = text?.split(separator: ";", maxSplits: 3), words.count >= 3, words[0] == Self.mediaType,
      let byteCount = Self.value(" length=", words[1]).flatMap({ Int(decimalDigits: $0) }),
      let checksum = Self.value(" checksum=", words[2]).flatMap({ ValueChecksum(entityTag: $0[...]) })
    else { return nil }
    let contentType = words.count > 3 ? Self.value(" type=", words[3]) : nil
    guard words.count == 3 || contentType != nil else { return nil }
    self.init(byteCount: byteCount, checksum: checksum == Self.noChecksum ? nil : checksum, contentType: contentType)
  }

  private static func value(_ name: String, _ word: Substring) -> String? {
    word.utf8.starts(with: name.utf8) ? String(word.utf8.dropFirst(name.utf8.count)) : nil
  }

  /// The label as a Content-Type value.
  package var text: String {
    "\(Self.mediaType); length=\(byteCount); checksum=\(checksum ?? Self.noChecksum)"
      + (contentType.map { "; type=\($0)" } ?? "")
  }
}

extension ValueFields {
  /// Whether the Content-Type begins like a label. Releases without parts let clients store such values.
  package var hasReservedType: Bool { contentType?.utf8.starts(with: PartListMetadata.mediaType.utf8) ?? false }

  /// Whether the value is labelled as a part list. Only its content can prove that it is one.
  package var isPartList: Bool { hasReservedType && PartListMetadata(parsing: contentType) != nil }

  /// The key of the value that a part with these fields belongs to.
  package var valueKey: Key? {
    guard let text = others[PartName.keyField], let bytes = try? PercentCoding.decode(Array(text.utf8).span) else {
      return nil
    }
    return try? Key(bytes)
  }

  /// Returns the fields for the part list of a value with these fields. Throws if they do not fit together with the
  /// label.
  package func partListFields(
    byteCount: Int, checksum: ValueChecksum, digests: String?
  ) throws(HTTPSyntaxError) -> ValueFields {
    let label = PartListMetadata(byteCount: byteCount, checksum: checksum, contentType: contentType)
    var fields = copiedFields(without: PartListMetadata.digestField, contentType: label.text)
    if let digests { fields.append(PartListMetadata.digestField, digests) }
    return try ValueFields(fields)
  }

  /// Returns the fields of the whole value, given that these are the fields of its part list.
  fileprivate func wholeValueFields(_ label: PartListMetadata) -> ValueFields? {
    var fields = copiedFields(without: PartListMetadata.digestField, contentType: label.contentType)
    if let digests = others[PartListMetadata.digestField] { fields.append(Self.digestName, digests) }
    return try? ValueFields(ofStored: fields)
  }

  private func copiedFields(without name: String, contentType: String?) -> HTTPFields {
    var fields: HTTPFields = ["Content-Type": contentType ?? Self.standardContentType]
    for field in others where field.name.lowercased() != name.lowercased() { fields.append(field.name, field.value) }
    return fields
  }
}

extension ValueHead {
  /// Whether the value has the label of a list, and is not too long to be one.
  package var isPartList: Bool { fields.isPartList && byteCount <= PartList.encodedBytesMax }

  /// The head of the whole value if this is the head of its part list. Nil for other values, or if the label cannot be
  /// parsed.
  package var wholeValueHead: ValueHead? {
    guard isPartList, let label = PartListMetadata(parsing: fields.contentType),
      let fields = fields.wholeValueFields(label)
    else { return nil }
    var whole = ValueHead(byteCount: label.byteCount, checksum: label.checksum, modifiedAt: modifiedAt, fields: fields)
    (whole.consistency, whole.blob, whole.versionRecord) = (consistency, blob, versionRecord)
    return whole
  }
}

extension ListPage {
  /// The page as clients see it: with the length, checksum and type of each whole value in place of its list's.
  package var withWholeValues: ListPage {
    var page = ListPage(entries: entries.map(Self.wholeValueEntry), next: next)
    (page.missingNodes, page.member) = (missingNodes, member)
    return page
  }

  private static func wholeValueEntry(_ entry: ListEntry) -> ListEntry {
    guard case .value(let list) = entry, list.mayBeList else { return entry }
    return .value(list.wholeValueEntry)
  }
}

extension ListedValue {
  fileprivate var mayBeList: Bool { contentType?.utf8.starts(with: PartListMetadata.mediaType.utf8) == true }

  /// The entry as clients see it: for a part list, the entry of the whole value.
  package var wholeValueEntry: ListedValue {
    guard mayBeList, let label = PartListMetadata(parsing: contentType),
      PartList.isPlausibleSize(writtenBytes: byteCount, valueBytes: label.byteCount)
    else { return self }
    var value = ListedValue(
      key: key, byteCount: label.byteCount, checksum: label.checksum, modifiedAt: modifiedAt,
      contentType: label.contentType, tag: tag)
    (value.isUndecided, value.versionRecord, value.millisecond) = (isUndecided, versionRecord, millisecond)
    return value
  }
}
