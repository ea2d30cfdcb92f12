package library_test

import (
	"encoding/hex"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/stretchr/testify/require"
)

func TestStoredLibrary(t *testing.T) {
	s := library.Source{Name: "base", Commit: "05813d31cae033e83efbb8d5d8de2f46b57230c0", Base: t.TempDir()}
	put(t, s.Base, ".pxrun/libraries/base-05813d31cae0/motd", "hello\n")
	put(t, s.Base, ".pxrun/libraries/base-05813d31cae0.objects", s.Commit+" commit 120\n"+
		"tree 411ddf9284c245a2aa1f7087804e39da26b28c15\nauthor A <a@example.org> 0 +0000\ncommitter A <a@example.org> 0 +0000\n\none\n\n"+
		"411ddf9284c245a2aa1f7087804e39da26b28c15 tree 32\n"+
		"100644 motd\x00\xce\x01\x36\x25\x03\x0b\xa8\xdb\xa9\x06\xf7\x56\x96\x7f\x9e\x9c\xa3\x94\x46\x4a\n")
	lib, err := library.Open(s)
	require.NoError(t, err)
	require.Equal(t, "536f136f255751bcb6cb75d1e19d19466685283aa0ae27714f5465a9263dc961", hex.EncodeToString(lib.Digest))
	s.Folder = "lib"
	require.Equal(t, s.Base+"/.pxrun/libraries/base-05813d31cae0-76b5a3", s.Dir())
}
