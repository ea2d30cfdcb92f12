package storage

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// StatesCall is the API call behind pvesm status, which itself takes most of a second to start.
func StatesCall() api.Call {
	call := api.Get("/nodes/localhost/storage", nil)
	call.Timeout = api.ProxyPatience
	return call
}

// ReadStates makes that call.
func ReadStates(ctx context.Context, conn transport.Conn) (states []State, err error) {
	var list []object.Values
	var raw json.RawMessage
	if err = api.Do(ctx, conn, StatesCall(), &raw); err != nil {
		return nil, err
	}
	unknown := unread.Output("pvesh get /nodes/localhost/storage", string(raw))
	if json.Unmarshal(raw, &list) != nil {
		return nil, unknown
	}
	for _, v := range list {
		if v["storage"] == "" || !slices.Contains([]string{"", "0", "1"}, v["active"]) {
			return nil, unknown
		}
		total, _ := strconv.ParseInt(v["total"], 10, 64) // a storage may have no size
		used, _ := strconv.ParseInt(v["used"], 10, 64)
		s := State{ID: v["storage"], Type: v["type"], Status: "inactive", Total: total >> 10, Used: used >> 10}
		if v["enabled"] == "0" {
			s.Status = "disabled"
		} else if v["active"] == "1" {
			s.Status = "active"
		}
		states = append(states, s)
	}
	slices.SortFunc(states, func(a, b State) int { return strings.Compare(a.ID, b.ID) })
	return states, nil
}
