package guestconf

import (
	"crypto/rand"
	"crypto/sha512"
	"slices"
	"strings"

	"github.com/go-crypt/x/crypt"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
)

// Proxmox VE puts root's keys between these lines when it creates a container.
const (
	keysBegin = "# --- BEGIN PVE ---"
	keysEnd   = "# --- END PVE ---"
)

// initialHash matches root's entry as the creation leaves it: no password, or a hash with a salt of 8 characters.
// passwd and chpasswd make longer salts.
var initialHash = lazy.Compile(`^(?:\*|\$6\$[^$]{8}\$[^$]+)$`)

// Root holds the credentials of a container's root user. It is not for output.
type Root struct {
	// Hash is the password field of /etc/shadow, and Keys the content of authorized_keys.
	Hash, Keys string
}

// HasPassword reports whether root has a password, which may be given as a hash.
func (r Root) HasPassword(password string) bool { return matches(r.Hash, password) }

// HasInitialPassword reports whether nobody has set a password since the creation.
func (r Root) HasInitialPassword() bool { return initialHash.MatchString(r.Hash) }

// RootHash returns the entry for /etc/shadow that gives root a password. A hash stays as it is.
func RootHash(password string) string {
	if anyHash.MatchString(password) || rootHashForm.MatchString(password) {
		return strings.TrimSpace(password)
	}
	salt := rand.Text()[:16]
	return "$6$" + salt + "$" + string(crypt.KeySHACrypt(sha512.New, []byte(password), []byte(salt), standardRounds))
}

// RootKeys are the declared keys of a container's root user, as lines of authorized_keys.
func (w Want) RootKeys() []string { return w.rootKeys }

// split separates the lines of Proxmox VE's section of the keys from the lines around the section.
func (r Root) split() (before, section, after []string) {
	all := strings.Split(strings.TrimSuffix(r.Keys, "\n"), "\n")
	begin, end := slices.Index(all, keysBegin), slices.Index(all, keysEnd)
	switch {
	case r.Keys == "":
		return nil, nil, nil
	case begin < 0 || end < begin:
		return all, nil, nil
	}
	return all[:begin], all[begin+1 : end], all[end+1:]
}

// access identifies what a line of authorized_keys allows, whatever its comment. It is "" for a line without a key.
func access(line string) string {
	key, ok := sshkey.Parse(line)
	if !ok {
		return ""
	}
	return key.Options + " " + key.Fingerprint
}

// KeyAccess identifies a list of keys, whatever their order and comments.
func KeyAccess(keys []string) string {
	return strings.Join(lists.SortedSet(lists.Map(keys, access)), "\n")
}

// CompareKeys returns the declared keys that root lacks, and the lines that must go. These are the undeclared keys of
// Proxmox VE's section and of former, which is an earlier KeyAccess. Other keys belong to the container's users.
func (r Root) CompareKeys(declared []string, former string) (missing, revoked []string) {
	before, section, after := r.split()
	all := slices.Concat(before, section, after)
	managed := slices.Concat(lists.Map(section, access), strings.Split(former, "\n"))
	have, want := lists.Map(all, access), lists.Map(declared, access)
	missing = lists.Filter(declared, func(line string) bool { return !slices.Contains(have, access(line)) })
	revoked = lists.Filter(all, func(line string) bool {
		allows := access(line)
		return allows != "" && slices.Contains(managed, allows) && !slices.Contains(want, allows)
	})
	return missing, revoked
}

// WithKeys returns authorized_keys with the declared keys in Proxmox VE's section, and without the revoked keys.
func (r Root) WithKeys(declared []string, former string) string {
	_, revoked := r.CompareKeys(declared, former)
	before, _, after := r.split()
	all := slices.Concat(before, []string{keysBegin}, declared, []string{keysEnd}, after)
	return strings.Join(slices.DeleteFunc(all, func(line string) bool { return slices.Contains(revoked, line) }), "\n") + "\n"
}
