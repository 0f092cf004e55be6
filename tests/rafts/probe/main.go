// Command probe has one event for each thing that package goroutines promises. test_go.py takes them.
package main

import (
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand"
	"raftframe"
	"raftframe/goroutines"
	"runtime"
	"slices"
	"sync"
	"time"
)

// cache is locked more often by the first node of a process than by later ones.
var cache = &struct {
	sync.Mutex
	once   *sync.Once
	values map[int]int
}{values: map[int]int{}}

func cached(key int) int {
	if _, ok := cache.values[key]; !ok {
		cache.Lock()
		cache.values[key], cache.once = key, new(sync.Once)
		cache.Unlock()
		cache.once.Do(func() {
			inner := make(chan int, 1)
			inner <- 0
		})
	}
	return key
}

type probe struct {
	node                *goroutines.Node
	mutex, second       sync.Mutex
	count, done, halves int
	order               []int
}

func (p *probe) locked(f func()) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	f()
}

var events = map[string]func(*probe){
	"race": func(p *probe) { // each access has the lock, so Go's race detector sees nothing
		for range 2 {
			go func() {
				var read int
				p.locked(func() { read = p.count })
				p.locked(func() { p.count, p.done = read+1, p.done+1 })
			}()
		}
	},
	"add": func(p *probe) { // one goroutine for each event: only a pause lets two of them overlap
		go func() {
			var read int
			p.locked(func() { read = p.count })
			p.locked(func() { p.count, p.done = read+1, p.done+1 })
		}()
	},
	"add_well": func(p *probe) {
		go p.locked(func() {
			read := p.count
			p.halves++
			p.second.Lock()
			p.count, p.done, p.halves = read+1, p.done+1, p.halves-1
			p.second.Unlock()
		})
	},
	"shuffle": func(p *probe) {
		results, keys := make(chan int), map[int]bool{0: true, 1: true, 2: true}
		for key := range keys {
			go func() {
				gob.NewEncoder(io.Discard).Encode(struct{ Key int }{key}) // its first use has further locks
				results <- cached(key)*100 + rand.Intn(100)
			}()
			go p.locked(func() { p.order = append(p.order, -key) })
		}
		go func() {
			for range keys {
				result := <-results
				p.locked(func() { p.order = append(p.order, result) })
			}
		}()
	},
	"cross": func(p *probe) {
		both := func(first, second *sync.Mutex) {
			first.Lock()
			second.Lock()
			p.done++
			second.Unlock()
			first.Unlock()
		}
		go both(&p.mutex, &p.second)
		go both(&p.second, &p.mutex)
	},
	"append": func(p *probe) { p.node.AppendFile("log", []byte("x")) },
	"remove": func(p *probe) { p.node.RemoveFile("log") },
	"sync": func(p *probe) {
		go func() { p.node.Sync("log"); p.node.Output("synced") }()
	},
	"sync_locked": func(p *probe) { go p.locked(func() { p.node.Sync("log") }) },
	"lock": func(p *probe) {
		go func() {
			for range time.Tick(time.Second) {
			}
		}()
		p.locked(func() {})
	},
	"call":   func(p *probe) { go p.call("echo") },
	"refuse": func(p *probe) { go p.call("refuse") },
	"sleep": func(p *probe) {
		go func() { time.Sleep(time.Hour); p.node.Mark("woke") }()
	},
	"loop": func(p *probe) {
		go func() {
			for {
				time.Sleep(time.Second)
			}
		}()
		go func() {
			for range time.Tick(time.Second) {
			}
		}()
	},
	"census":        func(p *probe) { p.count = runtime.NumGoroutine() },
	"wait":          func(p *probe) { p.node.Pass(40*time.Minute, nil) },
	"panic":         func(p *probe) { go func() { defer p.node.Output("unwound"); p.index(7) }() },
	"panic_timer":   func(p *probe) { time.AfterFunc(time.Second, func() { p.index(8) }); p.node.Pass(time.Minute, nil) },
	"panic_handler": func(p *probe) { p.index(9) },
	"recover":       func(p *probe) { go func() { defer func() { p.node.Output(recover() != nil) }(); p.index(7) }() },
	"print": func(p *probe) {
		p.count++
		fmt.Println("printed", p.count)
		go log.Println("logged", p.count)
	},
}

func (p *probe) index(at int) int { return p.order[at] }

func (p *probe) call(method string) {
	var reply string
	err := p.node.Call("b", method, "hello", &reply)
	p.node.Output(fmt.Sprint(reply, " ", err))
}

func (p *probe) Handle(event raftframe.Event) bool { events[event.Name](p); return true }
func (p *probe) Stop()                             {}

func (p *probe) Serve(_, method string, args json.RawMessage) (any, error) {
	if method == "refuse" {
		return nil, errors.New("refused")
	}
	return args, nil
}

func (p *probe) Show(state *raftframe.State) {
	state.Set("count", p.count)
	state.Set("done", p.done)
	state.Set("halves", p.halves)
	state.Set("order", p.order)
	state.Set("log", string(p.node.ReadFile("log")))
}

func main() {
	log.SetFlags(0)
	program := raftframe.Program{Nodes: []string{"a", "b"}, Events: []raftframe.EventKind{{Name: "restart"}}}
	for _, name := range slices.Sorted(maps.Keys(events)) {
		program.Events = append(program.Events, raftframe.EventKind{Name: name})
	}
	goroutines.Main(program, func(node *goroutines.Node) goroutines.Service { return &probe{node: node} })
}
