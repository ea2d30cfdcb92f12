package safefile

import "strconv"

// WriteRecord returns shell text that replaces one of pxrun's own files on a node, $1, with the standard input, which
// must be data. The script exits with 1 if that fails. The temporary file is "$1.new", unless the script has set $record_tmp.
//
// The bytes are counted, because a lost connection looks like the end of the input. pmxcfs needs no sync.
func WriteRecord(data []byte) string {
	return `record_tmp=${record_tmp:-$1.new}
case $1 in /etc/pve/*) flush=: ;; *) flush=sync ;; esac
cat >"$record_tmp" && [ "$(wc -c <"$record_tmp")" -eq ` + strconv.Itoa(len(data)) + ` ] &&
	"$flush" -f "$record_tmp" && mv "$record_tmp" "$1" && "$flush" "${1%/*}" || { rm -f "$record_tmp"; exit 1; }`
}
