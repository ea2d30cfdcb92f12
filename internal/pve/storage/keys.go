package storage

import (
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"fmt"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// keysScript prints the KeyDigest and the path of each key file of a storage. The keys stay on the node.
//
//go:embed keys.sh
var keysScript string

// KeysRead lists the keys of storages for ParseKeys.
var KeysRead = frame.Read{Name: "keys", Seconds: readSeconds, Pmxcfs: true, Command: "sh -c " + shellescape.Quote(shellfile.Fill(keysScript))}

// ParseKeys returns the digest of each key, by its file.
func ParseKeys(text []byte) map[string]string {
	digests := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 {
			digests[f[2]] = f[0]
		}
	}
	return digests
}

// KeyFile returns the option that takes the key of a storage, and the file that holds it. Both are empty if the type
// has no key.
func KeyFile(kind, id string) (option, path string) {
	switch kind {
	case "pbs":
		return "encryption-key", "/etc/pve/priv/storage/" + id + ".enc"
	case "rbd":
		return "keyring", "/etc/pve/priv/ceph/" + id + ".keyring"
	case "cephfs":
		return "keyring", "/etc/pve/priv/ceph/" + id + ".secret"
	}
	return "", ""
}

// KeyDigest identifies the key of a type of storage regardless of white space, dates, hints, comments and
// capabilities. It is "" if the text is not a valid key of a Backup Server.
func KeyDigest(kind, text string) string {
	key := strings.NewReplacer(" ", "", "\t", "", "\r", "", `\`, "").Replace(text)
	switch kind {
	case "pbs":
		var file struct{ Data string }
		if json.Unmarshal([]byte(text), &file) != nil || file.Data == "" {
			return ""
		}
		key = file.Data
	case "rbd":
		var kept strings.Builder
		for line := range strings.Lines(key) {
			if strings.HasPrefix(line, "[") || strings.HasPrefix(line, "key=") {
				kept.WriteString(line)
			}
		}
		key = kept.String()
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.TrimRight(key, "\n"))))
}
