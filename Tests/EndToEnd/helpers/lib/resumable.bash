# shellcheck shell=bash
# What the suites about resumable uploads share. To be loaded after support.bash and parts.bash.

# begin N KEY CURL-ARGUMENT...: creates an upload without bytes, and sets `upload` to its path.
begin() {
  assert_equal 201 "$(http -X POST -H 'Upload-Complete: ?0' "${@:3}" "$(url "$1" "$2")")"
  upload=$2$(field Location)
}

# append N FIRST COUNT LAST CURL-ARGUMENT...: sends those bytes of `value`, and prints the status. LAST is 0 or 1.
append() {
  bytes_of value "$2" "$3" >piece
  http -X PATCH -H 'Content-Type: application/partial-upload' -H "Upload-Offset: $2" -H "Upload-Complete: ?$4" \
    --data-binary @piece "${@:5}" "$(url "$1" "$upload")"
}

# state N: the status of a HEAD, whether the upload is complete, and its offset.
state() { echo "$(http --head "$(url "$1" "$upload")") $(field Upload-Complete) $(field Upload-Offset)"; }

has_state() { [[ $(state "$1") == "$2" ]]; }
