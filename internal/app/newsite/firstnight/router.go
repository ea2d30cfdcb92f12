package firstnight

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

var accessProblem = lazy.Compile(`^` + infra.Check + `:(?:vm|ct)([0-9]+):access$`)

// routerRefusals are those of the guests that carry pxrun's connection and need the policy leave, by guest.
func routerRefusals(problems module.Refusals) map[int]*module.Refusal {
	routers := map[int]*module.Refusal{}
	for _, r := range problems {
		if match := accessProblem.FindStringSubmatch(r.Problem); match != nil && slices.Contains(policiesFor(r), leave) {
			id, _ := strconv.Atoi(match[1]) // only digits
			routers[id] = r
		}
	}
	return routers
}
