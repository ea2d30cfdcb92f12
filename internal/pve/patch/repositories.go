package patch

import (
	_ "embed"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

//go:embed repositories.sh
var repositoriesScript string

// Repositories says how far a machine's own `apt update` has got. A repository's name is its address and its suite.
// apk and dnf need no such check, because they fail without one of their lists.
type Repositories struct {
	// Missing lack a package list that they may offer.
	Missing []string
	// Ages say how long ago apt last reached each repository. Those without an InRelease file have no entry.
	Ages map[string]time.Duration
}

// RepositoriesRead is the part of Status that checks apt's repositories, for a node. It writes nothing.
func RepositoriesRead(name string) frame.Read {
	return frame.Read{Name: name, Seconds: 10, Command: shellescape.QuoteCommand([]string{"sh", "-c", withoutComments(repositoriesScript) + "apt_repositories"})}
}

// ParseRepositories reads the output of a successful RepositoriesRead. It skips apt's warnings.
func ParseRepositories(text string) Repositories {
	var r Repositories
	for line := range strings.Lines(text) {
		word, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if word == "missing" {
			r.Missing = lists.AppendNew(r.Missing, name)
		} else if age, err := strconv.ParseInt(word, 10, 64); err == nil {
			if r.Ages == nil {
				r.Ages = map[string]time.Duration{}
			}
			r.Ages[name] = time.Duration(age) * time.Second
		}
	}
	return r
}
