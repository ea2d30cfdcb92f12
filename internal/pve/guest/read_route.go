package guest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// listedOnRoute omits the lines of .vmlist that are of other nodes than $1 and $2. The last guest has no comma, and stays, as do
// lines of an unknown form.
const listedOnRoute = `awk -v from="$1" -v to="$2" '!/^"[0-9]+": [{] "node": .*,$/ || index($0, "\"" from "\"") || index($0, "\"" to "\"")' "$f"`

// routeProbe takes two nodes and the ID of a guest. They are arguments, so that all migrations share one script.
var routeProbe = sync.OnceValue(func() transport.Command {
	withArguments := func(r frame.Read) frame.Read {
		r.Command += ` sh "$1" "$2" "$3"`
		return r
	}
	narrowedTo := func(script string) func(frame.Read) frame.Read {
		return func(r frame.Read) frame.Read { return withArguments(r.Narrowed(script)) }
	}
	all := slices.DeleteFunc(slices.Clone(reads), func(r frame.Read) bool { return r.Name == "ha_lrm" })
	all = frame.Replacing(all, "ha_guests", narrowedTo(listedOnRoute))
	all = frame.Replacing(all, "ha_rrd", narrowedTo(`grep -aF "/$3:" "$f" || [ $? = 1 ]`))
	all = frame.Replacing(all, "configs", func(r frame.Read) frame.Read {
		r.Command = configsCommand(cloudAddressKeys, `"$1"`, `"$2"`)
		return withArguments(r)
	})
	return frame.Command(siteTimeout, all...)
})

// ReadRoute is Read for the migration of g to another node. The site has only the guests of these two nodes, which is all that
// CanMove needs. Only g has a Status, and the site has no Space and no HA agents.
func ReadRoute(ctx context.Context, node string, conn transport.Conn, g Guest, to string) (*Site, error) {
	probe := routeProbe()
	probe.Argv = []string{g.Node, to, strconv.Itoa(g.ID)}
	answers, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the guests from %s: %w", node, err)
	}
	state := ha.Of(node, answers)
	state.Guests = slices.DeleteFunc(state.Guests, func(listed ha.Guest) bool { return listed.Node != g.Node && listed.Node != to })
	return siteWith(state, answers), nil
}
