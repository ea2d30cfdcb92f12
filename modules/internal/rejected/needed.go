package rejected

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// reportNeeded finds the rejected versions for which apt keeps packages back, and those that these need in turn.
// A whole rollback rejects many sound packages, and a fix may wait for one of them.
func reportNeeded(ctx context.Context, t module.Target, host string, s packages.State, kept []string) error {
	const deepest = 10
	var needed []string
	asked := slices.Clone(kept)
	for depth, from := 0, 0; from < len(asked) && depth < deepest; depth++ {
		show := append([]string{"apt-cache", "show", "--no-all-versions"}, asked[from:]...)
		records, err := members.Try(ctx, t, host, transport.Command{Argv: show, Timeout: 2 * time.Minute})
		if err != nil {
			return err
		}
		rejected, missing := unmet(records.Out(), s)
		from = len(asked)
		needed = lists.AppendNew(needed, rejected...)
		asked = lists.AppendNew(asked, slices.Concat(rejected, missing)...)
	}
	if len(needed) == 0 {
		return nil
	}
	slices.Sort(needed)
	t.Output().Found(finding.Finding{
		Subject: "updates that need rejected versions", Code: reasons.HeldBack, State: finding.Pending,
		Text: "the update of " + humanize.Few(kept, 5) + " is kept back: it needs the blocked " + humanize.Few(needed, 5),
		Fix:  "if a different package caused the rollback, unblock these versions: " + packages.HowToAllow(needed...),
	})
	return nil
}

// unmet reads apt's records of some versions. It returns the rejected versions that they need, and the other packages
// that they need and that the host lacks.
func unmet(records string, s packages.State) (rejected, missing []string) {
	after := s.Pins(nil)
	open := s.Boot.Rejected.Open(after)
	for line := range strings.Lines(records) {
		field, list, _ := strings.Cut(line, ": ")
		for one := range strings.SplitSeq(list, ",") {
			choices := packages.ParseRelations(one)
			if len(choices) == 0 {
				continue
			}
			first := choices[0]
			if !wantsNewer(field, after[first.Name], first.Operator, first.Version) {
				continue
			}
			fitting := lists.Filter(open, func(r packages.Rejection) bool {
				return r.Package == first.Name && packages.AtLeast(r.Version, first.Version)
			})
			if len(fitting) > 0 {
				rejected = append(rejected, fitting[len(fitting)-1].String())
			} else if after[first.Name] == "" {
				missing = append(missing, first.Name)
			}
		}
	}
	return rejected, missing
}

// wantsNewer reports whether a relation is unmet because the version that the host has is too old, or missing.
func wantsNewer(field, have, operator, bound string) bool {
	older := !packages.AtLeast(have, bound)
	switch field {
	case "Depends", "Pre-Depends":
		return (older && !strings.HasPrefix(operator, "<")) || (operator == ">>" && have == bound)
	case "Breaks", "Conflicts":
		return (older && have != "" && strings.HasPrefix(operator, "<")) || (operator == "<=" && have == bound)
	}
	return false
}
