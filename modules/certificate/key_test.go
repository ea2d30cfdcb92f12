package certificate

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestACertificateNeedsItsKey(t *testing.T) {
	leaf, other := issue(t, nil, "leaf"), issue(t, nil, "other")
	for want, c := range map[string]struct {
		node  node
		given string
	}{
		"":                            {node{key: leaf.key.Public(), keyFile: customKey}, ""},
		"does not have the key":       {node{key: other.key.Public(), keyFile: customKey}, ""},
		"reads its key from /srv/key": {node{key: other.key.Public(), keyFile: "/srv/key"}, ""},
		"no private key":              {node{key: leaf.key.Public(), keyFile: customKey}, "text"},
	} {
		_, err := c.node.keyFor(chain{leaf.cert}, secret.New(c.given))
		testkit.Refused(t, err, want)
	}
}
