// SPDX-License-Identifier: Apache-2.0
//
// The "kubelets" command: simulates a scheduler and kubelets.

package main

import (
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	factory "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corev1 "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
)

const (
	workers = 16 // per apiserver
	nodes   = 50
)

// shard acts as scheduler and kubelet for the pods assigned to one apiserver.
type shard struct {
	client *kubernetes.Clientset
	pods   corev1.PodLister
	queue  workqueue.TypedRateLimitingInterface[string]
}

func number(text string, below int) int {
	h := fnv.New32a()
	h.Write([]byte(text))
	return int(h.Sum32() % uint32(below))
}

func (s *shard) recordEvent(p *v1.Pod, reason string) error {
	now := metav1.Now()
	_, err := s.client.CoreV1().Events(p.Namespace).Create(context.TODO(), &v1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: p.Name + ".", Namespace: p.Namespace},
		InvolvedObject: v1.ObjectReference{Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.UID},
		Reason:         reason, Message: reason + " " + p.Name, Type: "Normal", Count: 1,
		FirstTimestamp: now, LastTimestamp: now, Source: v1.EventSource{Component: "kubelets"},
	}, metav1.CreateOptions{})
	return err
}

func (s *shard) bind(p *v1.Pod) error {
	err := s.client.CoreV1().Pods(p.Namespace).Bind(context.TODO(), &v1.Binding{
		ObjectMeta: metav1.ObjectMeta{Name: p.Name, UID: p.UID},
		Target:     v1.ObjectReference{Kind: "Node", Name: fmt.Sprintf("node-%d", number(p.Name, nodes))},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	return s.recordEvent(p, "Scheduled")
}

func (s *shard) run(p *v1.Pod) error {
	p = p.DeepCopy()
	now := metav1.Now()
	p.Status.Phase, p.Status.StartTime = v1.PodRunning, &now
	p.Status.PodIP = fmt.Sprintf("10.1.%d.%d", number(p.Name, 250), number(p.Namespace+p.Name, 250)+1)
	for _, kind := range []v1.PodConditionType{v1.PodScheduled, v1.PodInitialized, v1.ContainersReady, v1.PodReady} {
		p.Status.Conditions = append(p.Status.Conditions, v1.PodCondition{Type: kind, Status: v1.ConditionTrue, LastTransitionTime: now})
	}
	if _, err := s.client.CoreV1().Pods(p.Namespace).UpdateStatus(context.TODO(), p, metav1.UpdateOptions{}); err != nil {
		return err
	}
	return s.recordEvent(p, "Started")
}

// step advances the pod's lifecycle by one step. The resulting watch event triggers the next step.
func (s *shard) step(key string) error {
	namespace, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return err
	}
	p, err := s.pods.Pods(namespace).Get(name)
	switch {
	case err != nil:
		return err
	case p.DeletionTimestamp != nil:
		atOnce := int64(0)
		return s.client.CoreV1().Pods(namespace).Delete(context.TODO(), name, metav1.DeleteOptions{
			GracePeriodSeconds: &atOnce, Preconditions: metav1.NewUIDPreconditions(string(p.UID))})
	case p.Spec.NodeName == "":
		return s.bind(p)
	case p.Status.Phase == v1.PodPending:
		return s.run(p)
	}
	return nil
}

func (s *shard) work() {
	for {
		key, shutdown := s.queue.Get()
		if shutdown {
			return
		}
		err := s.step(key)
		// a pending watch event requeues the pod if needed
		if err == nil || errors.IsNotFound(err) || errors.IsConflict(err) {
			s.queue.Forget(key)
		} else {
			s.queue.AddRateLimited(key)
		}
		s.queue.Done(key)
	}
}

func kubelets(clients []*kubernetes.Clientset) {
	for i, c := range clients {
		f := factory.NewSharedInformerFactory(c, 0)
		s := &shard{client: c, pods: f.Core().V1().Pods().Lister(),
			queue: workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[string](
				10*time.Millisecond, time.Second))}
		add := func(o any) {
			if p, ok := o.(*v1.Pod); ok && number(p.Name, len(clients)) == i {
				s.queue.Add(p.Namespace + "/" + p.Name)
			}
		}
		_, err := f.Core().V1().Pods().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: add, UpdateFunc: func(_, o any) { add(o) }})
		if err != nil {
			fail(err)
		}
		f.Start(make(chan struct{}))
		for range workers {
			go s.work()
		}
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}
