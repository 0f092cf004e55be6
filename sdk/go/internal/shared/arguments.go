package shared

import (
	"flag"
	"strings"
)

// OwnArguments returns the arguments without the flags of package testing, except -short.
func OwnArguments(arguments []string) (own []string) {
	for i := 0; i < len(arguments); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(arguments[i], "-"), "=")
		known := flag.Lookup(name)
		if known == nil || !strings.HasPrefix(name, "test.") || name == "test.short" {
			own = append(own, arguments[i])
		} else if _, isSwitch := known.Value.(interface{ IsBoolFlag() bool }); !hasValue && !isSwitch {
			i++
		}
	}
	return own
}
