package pveproxy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// pageFiles are the files behind the pages of the web interface, which need no ticket.
var pageFiles = map[string]string{
	"/":                         "/usr/share/pve-manager/index.html.tpl",
	"/pve2/js/pvemanagerlib.js": "/usr/share/pve-manager/js/pvemanagerlib.js",
	"/pve2/ext6/ext-all.js":     "/usr/share/javascript/extjs/ext-all.js",
	"/proxmoxlib.js":            "/usr/share/javascript/proxmox-widget-toolkit/proxmoxlib.js",
}

func (s *Server) installPages() {
	for _, file := range pageFiles { // a failure shows when the page is requested
		_ = s.m.FS.MkdirAll(filepath.Dir(file), 0o755)
		_ = s.m.FS.WriteFile(file, []byte("// The lab has no web interface.\n"), 0o644)
	}
}

// tryEach prints the outcome for each argument "NAME WORD…" of a Perl program. try returns the failure, or "".
func tryEach(p *machine.Proc, try func(words []string) string) int {
	for _, argument := range p.Args()[2:] {
		name, rest, _ := strings.Cut(argument, " ")
		if failure, _, _ := strings.Cut(try(strings.Fields(rest)), "\n"); failure != "" {
			p.Println(name + " failed " + failure)
		} else {
			p.Println(name + " works")
		}
	}
	return 0
}

func tryTool(ctx context.Context, p *machine.Proc, argv []string) string {
	var stderr bytes.Buffer
	exit := p.Spawn(ctx, argv, strings.NewReader(""), io.Discard, &stderr)
	if exit == 0 {
		return ""
	}
	return strings.Join(argv, " ") + ": " + cmp.Or(stderr.String(), fmt.Sprint("exit status ", exit))
}

// tryRequests is a client on the node itself.
func (s *Server) tryRequests(ctx context.Context, p *machine.Proc, paths []string) string {
	if slices.Contains(paths, "address") {
		return s.checkAddress()
	}
	if !s.runs(Unit) {
		return "nothing listens on port 8006"
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.afterBoth(8*time.Second, 2*time.Second, cancel)()
	for _, path := range paths {
		switch r := s.getLocally(ctx, p, path); {
		case r == nil:
			return "no answer within 8 seconds"
		case r.status != http.StatusOK:
			return fmt.Sprintf("GET %s: HTTP %d %s", path, r.status, r.reason)
		case len(r.body) == 0 || bytes.Equal(r.body, success(nil).body):
			return "GET " + path + ": the answer has no data"
		}
	}
	return ""
}

func (s *Server) checkAddress() string {
	s.mu.Lock()
	bound := s.listen
	s.mu.Unlock()
	switch set := s.configuredAddress(); {
	case !s.canBind(set):
		return fmt.Sprintf("LISTEN_IP %s is not an address of this node", set)
	case set.IsLoopback():
		return fmt.Sprintf("LISTEN_IP %s is a loopback address", set)
	case bound.IsLoopback() && s.runs(Unit):
		return "pveproxy listens only on a loopback address"
	}
	return ""
}

func (s *Server) getLocally(ctx context.Context, p *machine.Proc, path string) *response {
	route, isAPI := strings.CutPrefix(path, "/api2/json")
	if !isAPI {
		text, err := s.m.FS.ReadFile(pageFiles[path])
		if err != nil {
			return plain(http.StatusInternalServerError, fmt.Sprintf("no such file '%s'", pageFiles[path]))
		}
		return &response{status: http.StatusOK, body: text}
	}
	c := call{method: http.MethodGet, path: route}
	c.ticket, _ = ticket.issue(p, s.m.Now()) // authenticate rejects an empty one
	if authenticate(p, c) != "" {
		return success([]string{"pam", "pve"}) // without a ticket, the client asks for the realms
	}
	return s.answer(ctx, c)
}
