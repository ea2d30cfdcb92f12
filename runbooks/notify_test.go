package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestOnlyProxmoxNeedsNoSecretURL(t *testing.T) {
	for url, valid := range map[string]bool{"proxmox://": true, "proxmox://token@host": false, "ntfy://host/topic": false} {
		site := "host \"a\" { address = \"192.0.2.11\" }\nnotify \"n\" { url = \"" + url + "\" }\n"
		doc, diags := loadFiles(t, map[string]string{"site.hcl": site}, runbooks.Options{ResolveSecrets: true})
		if !valid {
			require.ErrorContains(t, diags, "Secret in the file")
			continue
		}
		require.Empty(t, diags)
		require.Equal(t, url, doc.Notifies[0].URL.Reveal())
	}
}
