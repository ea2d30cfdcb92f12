package changelog

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed fetch.sh
var fetchScript string

const (
	atOnce       = 2        // commands of one route on one host
	maxText      = 4 << 20  // bytes of one changelog
	smallArchive = 16 << 20 // a larger one takes seconds to unpack, and is never downloaded
	maxDownloads = 3        // for one source: some packages only link to the documents of another
)

// The exit statuses of timeout.
const timedOut, killed = 124, 137

// The ways of fetch.sh.
const (
	fromArchive    = "archive"
	fromServer     = "changelog"
	fromRepository = "download"
)

// node is a host that is asked for changelogs.
type node struct {
	survey
	name     string
	conn     transport.Conn
	failure  error // of the survey
	patience time.Duration
	slots    sync.Map // by route, so that one that hangs holds up no other
	answers  sync.Map // by route: true if it has ever answered, false if it has only hung
}

// route is a way for the packages of one changelog server, or for the archives of one size.
type route struct{ way, server string }

type attempt struct {
	route
	what, file string
}

func (n *node) open(ctx context.Context, versions []module.Version, connect Connect) error {
	conn, err := connect(ctx, n.name)
	if err != nil {
		return err
	}
	n.conn = transport.ReadOnly(conn)
	command := transport.Command{Script: surveyScript, Argv: []string{packages.StockDir}}
	for _, v := range versions {
		high, _ := ends(v)
		command.Argv = append(command.Argv, high.String())
	}
	result, err := n.conn.Run(ctx, command)
	n.survey = parseSurvey(string(result.Stdout))
	return err
}

// fitness is the higher, the likelier the host has the changelog of some packages.
func (n *node) fitness(binaries []release) int {
	switch {
	case n.failure != nil:
		return 0
	case slices.ContainsFunc(binaries, func(b release) bool { return n.archives[b.bare()] != "" }):
		return 3
	case slices.ContainsFunc(binaries, func(b release) bool { return n.records[b.bare()] != record{} }):
		return 2
	}
	return 1
}

// attempts are the ways to the changelog of one source, the cheapest first. The download is for the updates that
// matter most: Debian's server lacks many versions of the security archive.
func (s survey) attempts(binaries []release) []attempt {
	bySize := func(a, b release) int { return cmp.Compare(s.records[a.bare()].size, s.records[b.bare()].size) }
	var small, asked, downloads, large []attempt
	for _, b := range slices.SortedStableFunc(slices.Values(binaries), bySize) {
		r, known := s.records[b.bare()]
		server, file := s.servers[cmp.Or(r.source.name, r.binary.name)], "changelog.gz"
		if strings.Contains(cmp.Or(r.source.version, b.version), "-") {
			file = "changelog.Debian.gz"
		}
		if known && asked == nil {
			asked = []attempt{{route{fromServer, server}, b.String(), file}}
		}
		switch archive := s.archives[b.bare()]; {
		case archive != "" && r.size <= smallArchive:
			small = append(small, attempt{route{fromArchive, "small"}, archive, file})
		case archive != "":
			large = append(large, attempt{route{fromArchive, "large"}, archive, file})
		case r.size > 0 && r.size <= smallArchive && len(downloads) < maxDownloads:
			downloads = append(downloads, attempt{route{fromRepository, server}, b.String(), file})
		}
	}
	return slices.Concat(small, asked, downloads, large)
}

// fetch returns the entries from the source's version downwards.
func (n *node) fetch(ctx context.Context, source release, binaries []release) ([]entry, error) {
	if n.failure != nil {
		return nil, n.failure
	}
	failure := errors.New("this version is not in the package lists")
	for _, a := range n.attempts(binaries) {
		text, err := n.try(ctx, a)
		entries := parse(text)
		if i := indexOf(entries, source.version); i >= 0 {
			entries[i].version = source.version
			return entries[i:], nil
		}
		if a.way == fromServer {
			failure = cmp.Or(err, errors.New("the downloaded changelog has no entry for this version"))
		}
	}
	return nil, failure
}

func (n *node) try(ctx context.Context, a attempt) (string, error) {
	late := fmt.Errorf("%s: %w", cmp.Or(a.server, "apt"), errLate)
	lane, _ := n.slots.LoadOrStore(a.route, make(chan struct{}, atOnce))
	slots, _ := lane.(chan struct{})
	if !take(ctx, slots) {
		return "", late
	}
	defer func() { <-slots }()
	if answers, _ := n.answers.Load(a.route); answers == any(false) || ctx.Err() != nil {
		return "", late
	}
	seconds := strconv.Itoa(int(n.patience.Seconds()))
	result, err := n.conn.Run(ctx, transport.Command{
		Script: "# read a changelog\ntimeout -k 1 \"$@\"",
		Argv:   []string{seconds, "sh", "-c", fetchScript, "sh", a.way, a.what, a.file, strconv.Itoa(maxText)},
	})
	if result.Exit == timedOut || result.Exit == killed || ctx.Err() != nil {
		n.answers.LoadOrStore(a.route, false)
		return "", late
	}
	if err != nil {
		return "", err
	}
	n.answers.Store(a.route, true)
	if len(result.Stdout) == 0 {
		return "", errors.New(complaint(string(result.Stderr)))
	}
	return decompress(result.Stdout), nil
}

func decompress(data []byte) string {
	if packed, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
		data, _ = io.ReadAll(io.LimitReader(packed, maxText)) // the report says if it ends too early
	}
	return string(data)
}

var (
	aptCause = lazy.Compile(`Changelog unavailable for \S+ \((.*?)(?: \[IP: .*\])?\)\n`)
	userInfo = lazy.Compile(`://[^/\s]*@`)
)

// complaint is apt's reason without the package's name, so that one reason serves many.
func complaint(stderr string) string {
	stderr = userInfo.ReplaceAllString(stderr, "://")
	if cause := aptCause.FindStringSubmatch(stderr); cause != nil {
		return cause[1]
	}
	if strings.Contains(stderr, "Changelog unavailable") {
		return "its repository publishes no changelogs"
	}
	return cmp.Or(strings.TrimSpace(stderr), "the downloaded changelog is empty")
}
