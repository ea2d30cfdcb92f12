package guest

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

const entropyFile = "/sys/devices/virtual/misc/hw_random/rng_current"

// wantedLines select what is read of the files whose content matters. Of all others only the existence does.
var wantedLines = map[string]string{"/etc/subuid": "^(root|0):", "/etc/subgid": "^(root|0):", entropyFile: "."}

// storage is the storage that a tie needs; "" if none.
func (t Tie) storage() string {
	if t.need != needSnippet && t.need != needStorage {
		return ""
	}
	name, _, _ := strings.Cut(t.what, ":")
	return name
}

// fileOf is the file of a node that decides about a tie; "" if none does.
func (s *Site) fileOf(t Tie) string {
	switch t.need {
	case needPath, needPathIfHere, needIDs:
		return t.what
	case needEntropy:
		return entropyFile
	case needSnippet:
		section, there := config.FindSection(s.Storages, t.storage())
		if !there || !storage.NodeLocal(section) || section.Values["path"] == "" {
			return ""
		}
		folder := "snippets"
		if other := config.ParseProperties(section.Values["content-dirs"], "")[folder]; other != "" {
			folder = other
		}
		_, name, _ := strings.Cut(t.what, "/")
		return path.Join(section.Values["path"], folder, name)
	default:
		return ""
	}
}

// ReadFiles asks the nodes that were read for the files that guests' options need. Most clusters have no such option,
// and then nothing is asked.
func (s *Site) ReadFiles(ctx context.Context, connect func(context.Context, string) (transport.Conn, error)) {
	wanted := map[string]bool{}
	for _, g := range s.Guests {
		for _, t := range g.Ties {
			wanted[s.fileOf(t)] = true
		}
	}
	if delete(wanted, ""); len(wanted) == 0 {
		return
	}
	files := slices.Sorted(maps.Keys(wanted))
	asking := pool.New().WithMaxGoroutines(64)
	for name, n := range s.Nodes {
		if n.Err != nil {
			continue
		}
		asking.Go(func() {
			conn, err := connect(ctx, name)
			if err == nil {
				n.Files, err = readFiles(ctx, conn, files)
			}
			n.FilesErr = err
		})
	}
	asking.Wait()
}

// readFiles returns those of the files that exist. One on a mount that hangs counts as missing.
func readFiles(ctx context.Context, conn transport.Conn, files []string) (map[string]string, error) {
	reads := make([]frame.Read, len(files))
	for i, file := range files {
		argv := []string{"test", "-e", file}
		if lines := wantedLines[file]; lines != "" {
			argv = []string{"grep", "-E", lines, file}
		}
		reads[i] = frame.Read{Name: strconv.Itoa(i), Seconds: readSeconds, Command: shellescape.QuoteCommand(argv)}
	}
	answers, err := frame.Ask(ctx, conn, frame.Command(probeTimeout, reads...))
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for i, file := range files {
		answer := answers.Get(strconv.Itoa(i))
		if !answers.Has(strconv.Itoa(i)) {
			return nil, errors.New("the response is incomplete")
		}
		if answer.RC == 0 {
			found[file] = string(answer.Text)
		}
	}
	return found, nil
}
