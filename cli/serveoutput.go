package cli

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

// makeOutputPrivate reports whether a sign-in link may be printed. It closes a log file to other users, which is not possible
// for systemd's journal.
func (a *app) makeOutputPrivate() bool {
	file, ok := output.Bare(a.Out).(*os.File)
	if !ok {
		return true
	}
	switch info, err := file.Stat(); {
	case err != nil:
		return false
	case info.Mode().IsRegular() && info.Mode()&0o044 != 0:
		return file.Chmod(info.Mode()&^0o077) == nil
	default: // The terminals of a desktop inherit the variable.
		return info.Mode().Type() != os.ModeSocket || a.Env("JOURNAL_STREAM") == ""
	}
}

// serveOutput writes the server's messages, which come from many goroutines.
type serveOutput struct {
	app *app
	mu  sync.Mutex
}

func (o *serveOutput) link(url string) {
	o.address("sign_in_link", "Sign in (the link works once):", url)
}

func (o *serveOutput) address(kind, label, url string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.app.global.json {
		_ = report.WriteObject(o.app.Out, map[string]string{"type": kind, "url": url})
	} else {
		fmt.Fprintln(o.app.Out, label, url)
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
