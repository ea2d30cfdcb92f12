package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

var (
	// The lines of a list: "SHA256 (NAME) = HEX", or "HEX", "HEX  NAME" and "HEX *NAME".
	taggedSum = lazy.Compile(`^SHA(?:2-)?(?:256|512) ?\((.+)\) ?= ?([[:xdigit:]]{64}|[[:xdigit:]]{128})$`)
	plainSum  = lazy.Compile(`^([[:xdigit:]]{64}|[[:xdigit:]]{128})(?:\s+\*?(.+))?$`)
)

// digestOf is ALGORITHM:HEX for the digits of a SHA-256 or SHA-512 sum.
func digestOf(hex string) string { return fmt.Sprintf("sha%d:%s", 4*len(hex), strings.ToLower(hex)) }

// parseSums returns the digests of a list by their names. It skips all other lines, such as those of a PGP signature.
func parseSums(text string) map[string][]string {
	sums := map[string][]string{}
	for line := range strings.Lines(input.Unmarked(text)) {
		var name, hex string
		if m := taggedSum.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			name, hex = m[1], m[2]
		} else if m := plainSum.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			name, hex = m[2], m[1]
		} else {
			continue
		}
		name = strings.TrimPrefix(path.Clean("/"+name), "/")
		sums[name] = append(sums[name], digestOf(hex))
	}
	return sums
}

// listedDigest finds a file in a list. file and list are the paths of their URLs.
func listedDigest(text, file, list string) (string, error) {
	sums, base := parseSums(text), path.Base(file)
	names := slices.Sorted(maps.Keys(sums))
	var found []string
	for _, name := range names {
		if path.Base(name) == base {
			found = append(found, sums[name]...)
		}
	}
	if below, ok := strings.CutPrefix(file, strings.TrimSuffix(path.Dir(list), "/")+"/"); ok && sums[below] != nil {
		found = sums[below] // a list of a whole tree may have the name in several folders
	}
	// The file's own list may leave its name out, or have the name of the release that "latest" stands for.
	if found == nil && len(names) == 1 && (names[0] == "" || strings.HasPrefix(list, file+".")) {
		found = sums[names[0]]
	}
	switch found = lists.SortedSet(found); {
	case len(names) == 0:
		return "", fmt.Errorf("the list has no SHA-256 or SHA-512 checksum for %s or any other file", base)
	case len(found) == 0:
		return "", fmt.Errorf("the list does not contain %s; the most similar names are %s", base, nearest(base, names))
	case len(found) > 2 || len(found) == 2 && len(found[0]) == len(found[1]):
		return "", fmt.Errorf("the list contains %s with different checksums: %s", base, strings.Join(found, ", "))
	}
	return found[0], nil
}

// nearest lists the few names that are most like the given one.
func nearest(given string, names []string) string {
	best := diag.Suggest(given, names)
	likeness := func(name string) (n int) {
		if name == best {
			return len(given) + 1
		}
		for n < min(len(name), len(given)) && name[n] == given[n] {
			n++
		}
		return n
	}
	names = lists.SortedSet(names)
	slices.SortStableFunc(names, func(a, b string) int { return likeness(b) - likeness(a) })
	return strings.Join(names[:min(len(names), 4)], ", ")
}

// listScript reads the URLs of a file and of its list from standard input, since they may hold a login. It prints the
// list, unless the server lacks the file. Other answers to HEAD say nothing: a signed URL may refuse it. A URL that is no
// list is not read to its end.
const listScript = `read -r file && read -r list || exit
proxy=$(sed -n 's/^http_proxy: *//p' /etc/pve/datacenter.cfg 2>/dev/null)
[ -z "$proxy" ] || export http_proxy="$proxy" https_proxy="$proxy"
get() { wget -nv --no-hsts --timeout=20 --tries=2 "$@" -i -; }
case $(printf '%s\n' "$file" | get -S --spider 2>&1) in *' 404 '*) exit 4 ;; esac
{ printf '%s\n' "$list" | get -O- || echo "wget: exit $?" >&2; } | head -c 4194304`

// readList has a node ask the publisher for the digest, by the way that its download will take.
func (o imageOrigin) readList(ctx context.Context, t module.Target, node string) (string, error) {
	r, err := module.Remember(t, fmt.Sprint("sums ", o.url, " ", o.list), module.AcrossSettings, func() (transport.Result, error) {
		urls := fmt.Appendf(nil, "%s\n%s\n", o.url, o.list)
		return members.Try(ctx, t, node, transport.Command{Script: listScript, Stdin: urls, Timeout: 2 * time.Minute})
	})
	if err != nil {
		return "", err
	}
	refusal := &module.Refusal{
		Host: node, Gate: "checksum of " + o.shown, Want: "a list with one checksum of the file", Look: "wget -O- " + shownURL(o.list),
		Fix: `correct the URLs, or set the checksum directly: checksum = "sha256:HEX"`,
	}
	switch said := strings.Join(strings.Fields(string(r.Stderr)), " "); {
	case r.Exit == 4:
		refusal.Saw = "the server has no " + o.shown + " (404)"
	case r.Exit != 0 || strings.Contains(said, "wget: exit"):
		refusal.Saw = shownURL(o.list) + " cannot be read: " + urlInLog.ReplaceAllString(said, "$1$2")
	default:
		digest, err := listedDigest(string(r.Stdout), o.url.Path, o.list.Path)
		if err == nil {
			return digest, nil
		}
		refusal.Saw = fmt.Sprintf("%s: %v", shownURL(o.list), err)
		return "", refusal
	}
	if forecast.Of(t).May(forecast.Rewires|forecast.Opaque) || forecast.Of(t).Changes("datacenter/options") {
		return "", nil // it may be readable after them
	}
	return "", refusal
}

// settle finds the digest that the file must have, and leaves it empty if that cannot be known yet. While a plan is carried
// out, the digest that it has shown in the field holds, whatever the publisher lists by now.
func (o *imageOrigin) settle(ctx context.Context, t module.Target, node, field string) (err error) {
	switch {
	case o.pin != "":
		o.checksum, err = readPin(ctx, t, node, o.pin)
	case o.list != nil:
		if o.checksum = approvedDigest(t, field); o.checksum == "" {
			o.checksum, err = o.readList(ctx, t, node)
		}
	}
	return err
}

func approvedDigest(t module.Target, field string) string {
	for _, c := range t.Situation().Approved {
		var after map[string]any // it may come from a journal
		if text, err := json.Marshal(c.After); err == nil && json.Unmarshal(text, &after) == nil && t.Performing() {
			if digest, _ := after[field].(string); checksumForm.MatchString(digest) {
				return digest
			}
		}
	}
	return ""
}

// readPin reads the digest that the first download has recorded; "" if there was none.
func readPin(ctx context.Context, t module.Target, node, pin string) (string, error) {
	r, err := members.Try(ctx, t, node, transport.Command{Script: `if [ -e "$1" ]; then cat "$1"; else test -d /etc/pve/priv; fi`, Argv: []string{pin}})
	digest, _, _ := strings.Cut(strings.TrimSpace(string(r.Stdout)), " ")
	if err == nil && (r.Exit != 0 || digest != "" && !checksumForm.MatchString(digest)) {
		err = fmt.Errorf("%s: %s cannot be read: %s", node, pin, cmp.Or(strings.TrimSpace(string(r.Stderr)), "correct or remove it"))
	}
	return digest, err
}

// shownURL leaves out the login and the query.
func shownURL(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}
