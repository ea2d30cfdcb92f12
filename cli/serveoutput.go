package cli

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// makeOutputPrivate reports whether a sign-in link may be printed: on a terminal, or into a file, which it closes to other
// users. Nobody knows where a pipe or a socket ends.
func (a *app) makeOutputPrivate() bool {
	file, ok := output.Bare(a.Out).(*os.File)
	if !ok || a.OutTerminal {
		return true
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	return info.Mode()&0o044 == 0 || file.Chmod(info.Mode()&^0o077) == nil
}

// serveOutput writes the server's messages, which come from many goroutines.
type serveOutput struct {
	app *app
	mu  sync.Mutex
	// linkFolder is set if the output is not private. The sign-in link is then written to linkFile in that folder.
	linkFolder, linkFile string
}

// link shows the first link, and the next one whenever a link has been used.
func (o *serveOutput) link(link string) {
	if o.linkFolder == "" {
		o.address("sign_in_link", "Sign in (the link works once):", link)
	} else if path, err := o.saveLink(link); err != nil {
		o.warn("cannot save the sign-in link: " + err.Error())
	} else {
		o.print("sign_in_link_file", "The output may be logged, so the sign-in link is in the file", "path", path)
	}
}

// saveLink names the file after the port, because several servers may share the state folder.
func (o *serveOutput) saveLink(link string) (path string, _ error) {
	parsed, err := url.Parse(link)
	if err != nil {
		return "", errors.Unwrap(err) // without the link
	}
	if err := os.MkdirAll(o.linkFolder, 0o700); err != nil {
		return "", err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.linkFile = filepath.Join(o.linkFolder, "link"+parsed.Port())
	return o.linkFile, safefile.WriteFile(o.linkFile, []byte(link+"\n"), 0o600)
}

func (o *serveOutput) removeLink() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.linkFile != "" {
		_ = os.Remove(o.linkFile) // the link works only while the server runs
	}
}

func (o *serveOutput) address(kind, label, address string) { o.print(kind, label, "url", address) }

func (o *serveOutput) print(kind, label, key, value string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.app.global.json {
		_ = report.WriteObject(o.app.Out, map[string]string{"type": kind, key: value})
	} else {
		fmt.Fprintln(o.app.Out, label, value)
	}
}

// warn also writes with --json: a server has no result that could carry its problems.
func (o *serveOutput) warn(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintln(o.app.Err, "!", report.Clean(o.app.secrets.Redact(text)))
}

func (o *serveOutput) brokenSites(sites []fleet.Site) {
	for _, site := range sites {
		if site.Error != "" {
			o.warn("site " + site.Name + " cannot be loaded: " + site.Error)
		}
	}
}

// logger adds the warnings and errors of the debug log to the output, since nobody else sees what fails in the background.
func (o *serveOutput) logger(debug *slog.Logger) *slog.Logger {
	return slog.New(slog.NewMultiHandler(debug.Handler(), slog.NewTextHandler(o, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

// Write takes one line of the log.
func (o *serveOutput) Write(line []byte) (int, error) {
	o.warn(strings.TrimSpace(string(line)))
	return len(line), nil
}
