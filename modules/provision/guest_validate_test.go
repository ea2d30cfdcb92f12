package provision

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestATaskThatNamesItsGuestNeedsADNSName(t *testing.T) {
	for _, c := range []struct {
		task, name string
		renameFrom *string
		valid      bool
	}{
		{task: "web-1", valid: true},
		{task: "web_1"},
		{task: "web-"},
		{task: "web_1", renameFrom: new("old")},
		{task: "web_1", name: "web1", valid: true},
		{task: "web_1", renameFrom: new(""), valid: true},
		{valid: true},
	} {
		life := Life{RenameFrom: c.renameFrom}
		vm := vmArgs{Life: life}
		vm.Name = c.name
		container := containerArgs{Life: life}
		container.Name = c.name
		assert.Equal(t, c.valid, vm.ValidateTask(c.task) == nil, "%+v", c)
		assert.Equal(t, c.valid, container.ValidateTask(c.task) == nil, "%+v", c)
	}
}
