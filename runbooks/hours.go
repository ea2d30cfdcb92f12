package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/zclconf/go-cty/cty"
)

const hoursForm = `such as "22:00-05:00", "sat,sun 01:00-06:00" or "mon-fri 22:00-05:00 Europe/Berlin"`

// hoursOf reads the hours of a rolling block: [days] from-to [time zone].
func hoursOf(v cty.Value, at hcl.Range) (*engine.Hours, diag.List) {
	plain, _ := v.Unmark()
	if plain.Type() != cty.String {
		return nil, wrongType("window", "hours "+hoursForm, v, at)
	}
	h, err := input.Window(plain.AsString())
	if err != nil {
		return nil, diag.Error("Invalid window", sentence(fmt.Sprintf("%v in %q. Use a window %s. If the end is not after the start, the window ends on the next day", err, plain.AsString(), hoursForm)), at)
	}
	return &engine.Hours{Days: h.Days, From: h.From, To: h.To, Location: h.Location}, nil
}
