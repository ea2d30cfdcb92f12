package testbench

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
)

// testGuest reads a guest of a test.
func testGuest(t map[string]lua.Value) (labsite.Guest, error) {
	node, _ := t["node"].(string)
	id, isNumber := t["id"].(float64)
	if node == "" || !isNumber {
		return labsite.Guest{}, fmt.Errorf("a guest needs its id and node, as in {id = 100, node = \"pve1\"}")
	}
	words := []string{"running=1"}
	if t["template"] == true {
		words = nil
	}
	for _, key := range slices.Sorted(maps.Keys(t)) {
		switch v := t[key].(type) {
		case []lua.Value:
			if key == "tags" {
				words = append(words, "tags="+joined(v, ";"))
				continue
			}
			for _, item := range v {
				words = append(words, key+"="+luatest.Word(item))
			}
		default:
			if !slices.Contains([]string{"id", "node", "ha"}, key) {
				words = append(words, key+"="+luatest.Word(v))
			}
		}
	}
	one, err := guest.ParseSpec(strconv.FormatFloat(id, 'f', -1, 64), words)
	if err != nil {
		return labsite.Guest{}, err
	}
	var high map[string]string
	switch ha := t["ha"].(type) {
	case bool:
		if ha {
			high = map[string]string{"state": "started"}
		}
	case map[string]lua.Value:
		high = map[string]string{"state": "started"}
		for key, v := range ha {
			high[key] = luatest.Word(v)
		}
	case nil:
	default:
		return labsite.Guest{}, fmt.Errorf("%d: ha must be true or a table such as {group = \"db\"}", one.ID)
	}
	return labsite.Guest{Node: node, Spec: one, HA: high}, nil
}

func joined(items []lua.Value, separator string) string {
	return strings.Join(lists.Map(items, luatest.Word), separator)
}
