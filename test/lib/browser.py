# SPDX-License-Identifier: Apache-2.0
"""Drives a headless Chromium through the DevTools protocol over a pipe. Uses only the standard library."""
import base64
import fcntl
import json
import os
import shutil
import subprocess

from cairn_test import Skip, environment, until

KEYS = {'Enter': 13, 'Escape': 27, 'ArrowDown': 40, 'ArrowUp': 38, 'ArrowLeft': 37, 'Tab': 9}


def high_pipe():
    """Returns a pipe whose descriptors are at least 10, so that they cannot collide with 3 and 4."""
    ends = os.pipe()
    high = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 10) for fd in ends]
    for fd in ends:
        os.close(fd)
    return high


class Browser:
    """One browser tab. `console_errors` collects its log entries and uncaught exceptions. Raises Skip without
    Chromium.
    """

    def __init__(self, t, width=1280, height=900):
        program = shutil.which('chromium') or shutil.which('google-chrome')
        if program is None:
            raise Skip('chromium is not installed')
        self.console_errors = []
        self.number = 0
        self.rest = b''
        command_out, command_in = high_pipe()
        answer_out, answer_in = high_pipe()
        args = [program, '--headless=new', '--no-sandbox', '--disable-gpu', '--disable-dev-shm-usage', '--no-first-run',
                '--disable-background-networking', '--disable-component-update', '--remote-debugging-pipe',
                '--hide-scrollbars', f'--user-data-dir={t.dir}/browser', 'about:blank']
        # Chromium expects the pipes as descriptors 3 and 4.
        with open(t.dir / 'browser.log', 'ab') as log:
            self.process = subprocess.Popen(['bash', '-c', f'exec "$@" 3<&{command_out} 4>&{answer_in}', 'bash', *args],
                                            pass_fds=(command_out, answer_in), stdout=log, stderr=log,
                                            env=environment({'HOME': str(t.dir)}))
        t.processes.append(self.process)
        os.close(command_out)
        os.close(answer_in)
        self.command, self.answer = command_in, answer_out
        self.session = None
        target = self.call('Target.createTarget', url='about:blank')['targetId']
        self.session = self.call('Target.attachToTarget', targetId=target, flatten=True)['sessionId']
        for domain in ('Page', 'Runtime', 'Log', 'Network'):
            self.call(f'{domain}.enable')
        self.size(width, height)

    def call(self, method, **params):
        """Sends a DevTools command and returns its result."""
        self.number += 1
        message = {'id': self.number, 'method': method, 'params': params}
        if self.session:
            message['sessionId'] = self.session
        os.write(self.command, json.dumps(message).encode() + b'\0')
        while True:
            answer = self.read()
            if answer.get('id') == self.number:
                assert 'error' not in answer, (method, answer['error'])
                return answer['result']

    def read(self):
        """Returns the next DevTools message and records errors."""
        while b'\0' not in self.rest:
            piece = os.read(self.answer, 1 << 16)
            assert piece, 'the browser exited'
            self.rest += piece
        line, self.rest = self.rest.split(b'\0', 1)
        message = json.loads(line)
        if message.get('method') == 'Runtime.exceptionThrown':
            self.console_errors.append(message['params']['exceptionDetails'])
        elif message.get('method') == 'Log.entryAdded':
            self.console_errors.append(message['params']['entry'])
        return message

    def size(self, width, height, scale=1, is_phone=False):
        """Sets the viewport size in CSS pixels."""
        self.call('Emulation.setDeviceMetricsOverride', width=width, height=height, deviceScaleFactor=scale,
                  mobile=is_phone)

    def dark(self, is_dark):
        """Sets the preferred color scheme."""
        self.call('Emulation.setEmulatedMedia', features=[
            {'name': 'prefers-color-scheme', 'value': 'dark' if is_dark else 'light'}])

    def open(self, url):
        """Navigates to the URL without waiting for it to load."""
        self.call('Page.navigate', url=url)

    def run(self, script):
        """Evaluates a JavaScript expression, awaits it, and returns its value."""
        r = self.call('Runtime.evaluate', expression=script, awaitPromise=True, returnByValue=True)
        assert 'exceptionDetails' not in r, (script, r['exceptionDetails'])
        return r['result'].get('value')

    def wait(self, script):
        """Polls until the expression is truthy or a DOM node. Returns its value (True for a node)."""
        code = f'(() => {{ try {{ const x = {script}; return x instanceof Node || x }} catch {{ return null }} }})()'
        return until(script, lambda: self.run(code), details=lambda: f'{self.text()}\n{self.console_errors}')

    def wait_text(self, text, selector='body'):
        """Waits until the element with the selector `selector` contains the text."""
        return self.wait(f'document.querySelector({json.dumps(selector)}).innerText.includes({json.dumps(text)})')

    def text(self, selector='body'):
        """Returns the visible text of the element."""
        return self.run(f'document.querySelector({json.dumps(selector)}).innerText')

    def click(self, selector):
        """Waits for the element and clicks it."""
        self.wait(f'document.querySelector({json.dumps(selector)})')
        self.run(f'document.querySelector({json.dumps(selector)}).click()')

    def click_text(self, text, selector='button'):
        """Waits for the first matching element with exactly this text and clicks it."""
        find = f'[...document.querySelectorAll({json.dumps(selector)})].find((e) => e.innerText.trim() === {json.dumps(text)})'
        self.wait(find)
        self.run(f'{find}.click()')

    def type(self, text):
        """Inserts text at the focused element."""
        self.call('Input.insertText', text=text)

    def press(self, key):
        """Presses and releases a key: one character or a name from KEYS."""
        code = KEYS.get(key, ord(key[0].upper()))
        text = '\r' if key == 'Enter' else key if len(key) == 1 else None
        more = {'text': text} if text else {}
        self.call('Input.dispatchKeyEvent', type='keyDown', key=key, windowsVirtualKeyCode=code, **more)
        self.call('Input.dispatchKeyEvent', type='keyUp', key=key, windowsVirtualKeyCode=code)

    def screenshot(self, path, is_full_page=False):
        """Saves a PNG of the viewport, or of the whole page."""
        data = self.call('Page.captureScreenshot', format='png', captureBeyondViewport=is_full_page)['data']
        with open(path, 'wb') as f:
            f.write(base64.b64decode(data))
