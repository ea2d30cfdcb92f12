package ipmi

import (
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Controller is a management controller as another host reaches it.
type Controller struct {
	Interface, Address, User, Password string
}

// power gets the password on standard input and hands it over in the environment, which only root can read.
const power = `IFS= read -r IPMI_PASSWORD
export IPMI_PASSWORD
command -v ipmitool >/dev/null 2>&1 || { echo "ipmitool is not installed" >&2; exit 127; }
exec ipmitool -I "$1" -H "$2" -U "$3" -E -N 3 -R 2 chassis power "$4" </dev/null`

// Power is the command "chassis power" with status, on, off or cycle.
func (c Controller) Power(what string) transport.Command {
	return transport.Command{
		Script: power, Argv: []string{c.Interface, c.Address, c.User, what}, Stdin: []byte(c.Password + "\n"),
		Mutates: what != "status", Timeout: 45 * time.Second,
	}
}

// ParsePower reads the answer to Power("status"): "on" or "off".
func ParsePower(text string) (state string, ok bool) {
	state = strings.TrimPrefix(strings.TrimSpace(text), "Chassis Power is ")
	return state, state == "on" || state == "off"
}

// NotInstalled is the exit status of Controller.Power on a host without ipmitool.
const NotInstalled = 127
