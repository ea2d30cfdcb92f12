package api

import (
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

// openAPI describes the operations in OpenAPI 3.1.
func openAPI(operations []operation) (object, error) {
	s := &schemas{components: object{}, types: map[string]reflect.Type{}}
	paths := map[string]object{}
	for _, op := range operations {
		method, path, _ := strings.Cut(op.Pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = op.describe(s)
	}
	failure := object{"description": "The request was refused or has failed.", "content": content(mediaProblem, s.of(reflect.TypeFor[problem]()))}
	return object{
		"openapi": "3.1.0",
		"info": object{
			"title": "pxrun", "version": "1",
			"description": "The API of pxrun serve. Later versions may add fields and states to responses. " +
				"The security requirement of each operation shows the minimum role that the caller needs.",
		},
		"paths": paths,
		"components": object{
			"schemas":         s.components,
			"responses":       object{"Problem": failure},
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}},
		},
	}, s.err
}

func content(media string, schema object) object { return object{media: object{"schema": schema}} }

func (op operation) describe(s *schemas) object {
	d := object{
		"operationId": op.id, "summary": op.summary, "security": []object{},
		"responses": object{strconv.Itoa(op.status): op.success(s), "default": object{"$ref": "#/components/responses/Problem"}},
	}
	if op.Role != access.Public {
		d["security"] = []object{{"token": []string{op.Role.String()}}}
	}
	if parameters := op.parameters(s); len(parameters) > 0 {
		d["parameters"] = parameters
	}
	if op.body != nil {
		schema := s.structure(op.body)
		schema["additionalProperties"] = op.Verify != nil // a forge sends much that is not read
		d["requestBody"] = object{"required": schema["required"] != nil || op.Verify != nil, "content": content(mediaJSON, schema)}
	}
	return d
}

func (op operation) success(s *schemas) object {
	schema := object{"type": "string"}
	if op.response != nil {
		schema = s.of(op.response)
	}
	response := object{"description": http.StatusText(op.status), "content": content(op.media, schema)}
	if op.events != nil {
		events := object{}
		for name, data := range op.events {
			events[name] = s.of(data)
		}
		response["description"], response["x-events"] = "Server-sent events. x-events contains the data schema of each event.", events
	}
	return response
}

func (op operation) parameters(s *schemas) (all []object) {
	text := object{"type": "string"}
	for segment := range strings.SplitSeq(op.Pattern, "/") {
		if name := strings.Trim(segment, "{}"); name != segment {
			all = append(all, object{"name": name, "in": "path", "required": true, "schema": text})
		}
	}
	if op.query != nil {
		for _, f := range fieldsOf(op.query) {
			all = append(all, object{"name": f.name, "in": "query", "schema": s.property(f)})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(op.headers)) {
		all = append(all, object{"name": name, "in": "header", "description": op.headers[name], "schema": text})
	}
	return all
}
