package pvecfg_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
)

func TestStoragesGetWhatProxmoxFillsIn(t *testing.T) {
	all := pvecfg.Storages("nfs: nas\n\tserver nas\n\nbtrfs: fast\n\tpath /fast\n\nrbd: pool\n\tcontent rootdir\n")
	content := map[string]string{}
	for _, s := range all {
		content[s.ID] = s.Values["content"]
	}
	require.Equal(t, map[string]string{
		"local": "backup,images,iso,rootdir,snippets,vztmpl", "nas": "images", "fast": "images,rootdir", "pool": "rootdir",
	}, content)
}
