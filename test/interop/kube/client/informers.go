// SPDX-License-Identifier: Apache-2.0
//
// The "informers" command: runs informers and reports their state on request.

package main

import (
	"bufio"
	"encoding/json"
	"os"
	"sync"

	"k8s.io/apimachinery/pkg/api/meta"
	factory "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// trackedInformer holds an informer and the state reconstructed from the events that it delivered.
type trackedInformer struct {
	informer   cache.SharedIndexInformer
	mutex      sync.Mutex
	fromEvents map[string]string // namespace/name -> resourceVersion
}

func (s *trackedInformer) set(o any, exists bool) {
	if gone, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = gone.Obj
	}
	m, err := meta.Accessor(o)
	if err != nil {
		fail(err)
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	key := m.GetNamespace() + "/" + m.GetName()
	if exists {
		s.fromEvents[key] = m.GetResourceVersion()
	} else {
		delete(s.fromEvents, key)
	}
}

func watch(informer cache.SharedIndexInformer) *trackedInformer {
	s := &trackedInformer{informer: informer, fromEvents: map[string]string{}}
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { s.set(o, true) },
		UpdateFunc: func(_, o any) { s.set(o, true) },
		DeleteFunc: func(o any) { s.set(o, false) },
	})
	if err != nil {
		fail(err)
	}
	return s
}

// report is the JSON output for one resource.
type report struct {
	Cache  map[string]string `json:"cache"`
	Events map[string]string `json:"events"`
}

func (s *trackedInformer) report() report {
	r := report{Cache: map[string]string{}, Events: map[string]string{}}
	for _, o := range s.informer.GetStore().List() {
		m, err := meta.Accessor(o)
		if err != nil {
			fail(err)
		}
		r.Cache[m.GetNamespace()+"/"+m.GetName()] = m.GetResourceVersion()
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for k, v := range s.fromEvents {
		r.Events[k] = v
	}
	return r
}

// informers prints one JSON line with the state of all informers for each line of standard input.
func informers(c *kubernetes.Clientset) {
	f := factory.NewSharedInformerFactory(c, 0)
	all := map[string]*trackedInformer{
		"configmaps": watch(f.Core().V1().ConfigMaps().Informer()),
		"pods":       watch(f.Core().V1().Pods().Informer()),
	}
	f.Start(make(chan struct{}))
	out := json.NewEncoder(os.Stdout)
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		reports := map[string]report{}
		for name, s := range all {
			reports[name] = s.report()
		}
		if err := out.Encode(reports); err != nil {
			fail(err)
		}
	}
}
