//go:build go1.27

package main

import (
	"encoding/json/v2"
	"uuid"
)

func init() {
	events["uuid"] = func(*probe) any { return uuid.NewV7().String() }
	events["json_error"] = func(*probe) any { return json.Unmarshal([]byte("1"), new(string)).Error() }
}
