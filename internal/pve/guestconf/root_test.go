package guestconf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyDeclaredKeysAreTakenFromRoot(t *testing.T) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb7cZ0kFq0yJm1dXo3n5d0m3m7Yp0cQm3p0ZQe1v9a"
	const ann, bob, eve, restricted = key + "B ann", key + "C bob", key + "D eve", "restrict " + key + "B ann"
	for name, c := range map[string]struct{ have, former, declared, want []string }{
		"no file":                  {nil, nil, []string{ann}, []string{keysBegin, ann, keysEnd}},
		"a user's key stays":       {[]string{keysBegin, ann, bob, keysEnd, eve}, nil, []string{ann}, []string{keysBegin, ann, keysEnd, eve}},
		"a copy of a revoked key":  {[]string{bob + " again", keysBegin, bob, keysEnd}, nil, nil, []string{keysBegin, keysEnd}},
		"the section is gone":      {[]string{"# mine", bob, eve}, []string{bob}, []string{ann}, []string{"# mine", eve, keysBegin, ann, keysEnd}},
		"a key gets a restriction": {[]string{keysBegin, ann, keysEnd}, nil, []string{restricted}, []string{keysBegin, restricted, keysEnd}},
	} {
		root, former := Root{Keys: strings.Join(c.have, "\n")}, KeyAccess(c.former)
		root.Keys = root.WithKeys(c.declared, former)
		assert.Equal(t, strings.Join(c.want, "\n")+"\n", root.Keys, name)
		missing, revoked := root.CompareKeys(c.declared, former)
		assert.Empty(t, append(missing, revoked...), name)
	}
}

func TestAPasswordSetAfterTheCreationIsRecognized(t *testing.T) {
	root := Root{Hash: RootHash("s3cret")}
	assert.True(t, root.HasPassword("s3cret"))
	assert.False(t, root.HasPassword("other"))
	assert.Equal(t, root.Hash, RootHash(root.Hash))
	for hash, initial := range map[string]bool{root.Hash: false, "$y$j9T$salt$hash": false, "!$6$12345678$hash": false, "$6$12345678$hash": true, "*": true} {
		assert.Equal(t, initial, Root{Hash: hash}.HasInitialPassword(), hash)
	}
}
