package siteimport

import (
	"testing"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/stretchr/testify/require"
)

func TestDatacenterIsImportedAsTheModuleTakesIt(t *testing.T) {
	file := hclwrite.NewEmptyFile()
	found := &Found{Options: []byte("consent-text: SXQncw==\ncrs: ha-rebalance-on-start=yes,future=1\n")}
	w := &writer{Found: found, book: file.Body(), tasks: map[string]int{}}
	w.datacenter()
	site := string(file.Bytes())
	require.Contains(t, site, `consent_text = "It's"`)
	require.Contains(t, site, `ha-rebalance-on-start = "1"`)
	require.NotContains(t, site, "future")
	require.Len(t, w.notes, 1)
}

func TestAProxyPasswordIsNotImported(t *testing.T) {
	for url, want := range map[string]string{
		"http://me:hunter2@proxy:3128":     "secret.http_proxy",
		"http://me:a@#/hunter2@proxy:3128": "secret.http_proxy",
		"http://me@proxy:3128":             `"http://me@proxy:3128"`,
	} {
		file := hclwrite.NewEmptyFile()
		w := &writer{Found: &Found{Options: []byte("http_proxy: " + url + "\n")}, root: file.Body(), book: file.Body(), tasks: map[string]int{}}
		w.datacenter()
		require.Contains(t, string(file.Bytes()), "http_proxy = "+want)
		for _, text := range append(w.notes, string(file.Bytes())) {
			require.NotContains(t, text, "hunter2")
		}
	}
}
