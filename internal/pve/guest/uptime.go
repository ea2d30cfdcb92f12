package guest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// listAges adds the node's time, and the ages of the processes of QEMU and lxc-start, to listRunning. The arguments of
// processes stay on the node.
var listAges = `echo "now $(date +%s)"
ps -eo etimes=,args= | sed -n \
	-e 's|^ *\([0-9]*\) .* -pidfile [a-z/]*/qemu-server/\([0-9]*\)\.pid.*|age \2 \1|p' \
	-e 's|^ *\([0-9]*\) *[a-z/]*/lxc-start .*-n \([0-9]*\).*|age \2 \1|p'
` + listRunning

// Uptimes say for how long guests have run on a node. A live migration begins that time anew.
type Uptimes struct {
	Now     time.Time // by the node's clock
	Running map[int]Kind
	// Ages lacks a guest whose process was not found: it counts as just started.
	Ages map[int]time.Duration
}

// ReadUptimes asks a node in one round trip.
func ReadUptimes(ctx context.Context, node string, conn transport.Conn) (Uptimes, error) {
	r, err := conn.Run(ctx, transport.Command{Script: listAges, Timeout: 2 * readSeconds * time.Second})
	if err != nil {
		return Uptimes{}, fmt.Errorf("cannot read the guests of %s: %w", node, err)
	}
	u := Uptimes{Ages: map[int]time.Duration{}}
	fields(r.Stdout, " ", func(key, value string) {
		switch key {
		case "now":
			u.Now = time.Unix(int64(number(value, 0)), 0)
		case "age":
			id, seconds, _ := strings.Cut(value, " ")
			u.Ages[number(id, 0)] = time.Duration(number(seconds, 0)) * time.Second
		}
	})
	u.Running, err = parseRunning(node, r.Stdout, r.Exit)
	return u, err
}
