package controller

import (
	"os"
	"testing"

	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestStoredPages(t *testing.T) {
	state := t.TempDir()
	c := &Controller{StateDir: func() (string, error) { return state, nil }}
	doc := &runbooks.Document{Site: &inventory.Site{}, Notifies: []runbooks.Notify{{}}}
	require.NoError(t, c.PublishPages(doc, Request{}, notify.Pages{URL: "https://old.example.org"}))
	require.Zero(t, c.readPages(doc, Request{Lab: true}))
	for text, want := range map[string]notify.Pages{
		`{"url":"https://example.org","site":"north"}`: {URL: "https://example.org", Site: "north"},
		`{"url":"https://exa`:                          {},
	} {
		require.NoError(t, os.WriteFile(c.pagesFile(doc, Request{}), []byte(text), 0o600))
		require.Equal(t, want, c.readPages(doc, Request{}))
	}
}
