package controller

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/runbooks"
)

// Notifications link to the web pages of `pxrun serve`. Runs are often other processes than the server, so the server
// stores its URL in a file in the state folder, one file per site.

// PublishPages tells all processes of this state folder where a server shows a site, so that their messages link there.
// An empty URL ends the links.
func (c *Controller) PublishPages(doc *runbooks.Document, r Request, pages notify.Pages) error {
	file := c.pagesFile(doc, r)
	if file == "" || pages == c.readPages(doc, r) {
		return nil
	}
	if pages.URL == "" {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	data, err := json.Marshal(pages)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return safefile.WriteFile(file, data, 0o600)
}

// readPages returns the zero value if the file is missing or damaged: a message must not depend on its link.
func (c *Controller) readPages(doc *runbooks.Document, r Request) (pages notify.Pages) {
	data, err := os.ReadFile(c.pagesFile(doc, r))
	if err != nil || json.Unmarshal(data, &pages) != nil {
		return notify.Pages{}
	}
	return pages
}

// pagesFile is "" for a site that sends no messages. Several sites may share their notify blocks, so the first host is part of the name.
func (c *Controller) pagesFile(doc *runbooks.Document, r Request) string {
	if len(doc.Notifies) == 0 || doc.Site == nil {
		return ""
	}
	state, err := c.StateDir()
	if err != nil {
		return ""
	}
	site := realPath(doc.Notifies[0].Range.Filename)
	if hosts := doc.Site.Hosts; len(hosts) > 0 {
		site += fmt.Sprintf(" %s %s %s", hosts[0].Cluster, hosts[0].Name, hosts[0].Address)
	}
	if r.Lab {
		site += " lab"
	}
	return filepath.Join(state, "server", "pages", fmt.Sprintf("%.8x.json", sha256.Sum256([]byte(site))))
}
