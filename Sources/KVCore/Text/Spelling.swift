/// Suggests the intended name for a misspelled word.
package enum Spelling {
  /// Returns the name with the smallest edit distance from `word`, among those whose distance is within `editsMax` for
  /// that name.
  package static func nearest(to word: String, among names: [String], editsMax: (String) -> Int) -> String? {
    let letters = Array(word)
    let near = names.compactMap { name -> (edits: Int, surplus: Int, name: String)? in
      let surplus = abs(name.count - letters.count)
      guard surplus <= editsMax(name) else { return nil }
      let edits = distance(letters, Array(name))
      return edits <= editsMax(name) ? (edits, surplus, name) : nil
    }
    return near.min { ($0.edits, $0.surplus) < ($1.edits, $1.surplus) }?.name
  }

  /// How many letters must be inserted, deleted, replaced or swapped with the next (optimal string alignment distance).
  private static func distance(_ one: [Character], _ other: [Character]) -> Int {
    var (earlier, previous) = ([Int](), Array(0...other.count))
    for row in one.indices {
      var current = [row + 1]
      for column in other.indices {
        let replaced = previous[column] + (one[row] == other[column] ? 0 : 1)
        var edits = min(replaced, previous[column + 1] + 1, current[column] + 1)
        if row > 0, column > 0, one[row] == other[column - 1], one[row - 1] == other[column] {
          edits = min(edits, earlier[column - 1] + 1)
        }
        current.append(edits)
      }
      (earlier, previous) = (previous, current)
    }
    return previous[other.count]
  }
}
