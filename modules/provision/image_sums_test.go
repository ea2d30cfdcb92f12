package provision

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var sumA, sumB = strings.Repeat("a", 64), strings.Repeat("b", 64)

func TestListedDigest(t *testing.T) {
	for name, c := range map[string]struct{ text, file, want string }{
		"upper case and a byte order mark": {"\uFEFF" + strings.ToUpper(sumA) + "  a.iso", "/d/a.iso", "sha256:" + sumA},
		"a name that ends alike":           {sumB + "  xa.iso\n" + sumA + "  a.iso\n" + sumB + "  a.iso.sig", "/d/a.iso", "sha256:" + sumA},
		"a tree":                           {sumB + "  ./gtk/a.iso\n" + sumA + "  ./net/a.iso", "/d/net/a.iso", "sha256:" + sumA},
		"a folder of the builder":          {sumA + "  _out/a.iso", "/d/a.iso", "sha256:" + sumA},
		"twice the same":                   {sumA + "  a.iso\n" + sumA + " *a.iso", "/d/a.iso", "sha256:" + sumA},
		"two algorithms":                   {"SHA512 (a.iso) = " + sumB + sumB + "\nSHA256 (a.iso) = " + sumA, "/d/a.iso", "sha256:" + sumA},
		"a space in the name":              {sumA + "  a b.iso", "/d/a b.iso", "sha256:" + sumA},
		"another algorithm":                {"SHA3-256 (a.iso) = " + sumA, "/d/a.iso", "no SHA-256 or SHA-512 checksum for"},
		"a web page":                       {"<html>", "/d/a.iso", "no SHA-256 or SHA-512 checksum for"},
		"only another file":                {sumA + "  b.iso", "/d/a.iso", "does not contain a.iso; the most similar names are b.iso"},
		"two without names":                {sumA + "\n" + sumB, "/d/a.iso", "different checksums"},
	} {
		got, err := listedDigest(c.text, c.file, "/d/SUMS")
		if strings.HasPrefix(c.want, "sha") {
			require.Equal(t, c.want, got, name)
		} else {
			require.ErrorContains(t, err, c.want, name)
		}
	}
}

func FuzzListedDigest(f *testing.F) {
	f.Add(sumA + " *a.iso\r\nSHA256 (b.iso) = " + sumB)
	f.Fuzz(func(t *testing.T, text string) {
		if digest, err := listedDigest(text, "/a.iso", "/SUMS"); err == nil {
			require.True(t, checksumForm.MatchString(digest), digest)
		}
	})
}

func TestTemplateNameThatFitsTwo(t *testing.T) {
	index := applianceIndex{entries: []appliance{{Template: "a_1_amd64.tar.xz"}, {Template: "a_2_amd64.tar.xz"}}}
	_, err := index.find("a")
	require.ErrorContains(t, err, "matches a_1_amd64.tar.xz, a_2_amd64.tar.xz")
}

func TestTemplateWithoutAnIndex(t *testing.T) {
	_, err := applianceIndex{}.find("a")
	require.ErrorContains(t, err, "no templates at all")
}
