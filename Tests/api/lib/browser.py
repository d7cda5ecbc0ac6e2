"""Headless Chromium for the web console. Needs Debian's chromium, chromium-driver and python3-selenium."""

import json
import time

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys


class Browser:
    """One tab, for the console of the node at `origin`."""

    def __init__(self, origin, width=1440, height=900):
        self.origin = origin
        options = webdriver.ChromeOptions()
        # Chromium's sandbox does not start as root. It visits only the test's own nodes, whose CA it does not know.
        for argument in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars",
                         "--disable-lcd-text", "--font-render-hinting=none"):
            options.add_argument(argument)
        options.accept_insecure_certs = True
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        self.driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        self.resize(width, height)

    def close(self):
        self.driver.quit()

    def resize(self, width, height):
        self.driver.execute_cdp_cmd(
            "Emulation.setDeviceMetricsOverride", {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def set_system_theme(self, theme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": theme}]})

    def script(self, source, *arguments):
        return self.driver.execute_script(source, *arguments)

    # -- reading

    def texts(self, selector):
        return self.script("return [...document.querySelectorAll(arguments[0])].map((one) => one.textContent)", selector)

    def wait(self, condition, what, seconds=60):
        """Returns the first result of `condition` that is true."""
        end = time.monotonic() + seconds
        while not (result := condition()):
            if time.monotonic() > end:
                raise AssertionError(f"timed out waiting until {what}. The page shows: {self.texts('body')[0].strip()[:3000]}\n{self.errors()}")
            time.sleep(0.2)
        return result

    def wait_for(self, selector, text=""):
        """Waits until an element that matches `selector` contains `text`, and returns it."""
        find = "return [...document.querySelectorAll(arguments[0])].find((one) => one.textContent.includes(arguments[1]))"
        return self.wait(lambda: self.script(find, selector, text), f"{selector} contains {text!r}")

    def errors(self):
        """Returns the script errors and policy violations since the last call. Failed requests are not included."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["level"] == "SEVERE" and entry.get("source") != "network"]

    def requested_urls(self):
        """Returns the URLs that the console has requested since the last call."""
        events = [json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance")]
        return [event["params"]["request"]["url"] for event in events
                if event["method"] == "Network.requestWillBeSent" and event["params"]["documentURL"].startswith(self.origin)]

    # -- acting

    def press(self, *keys, holding=()):
        """Sends keys to the element that has the focus."""
        actions = webdriver.ActionChains(self.driver)
        for key in holding:
            actions.key_down(key)
        actions.send_keys(*keys)
        for key in holding:
            actions.key_up(key)
        actions.perform()

    def tab_to(self, selector, text=""):
        """Presses Tab until the focus is on an element that matches `selector` and contains `text`."""
        self.wait_for(selector, text)
        for _ in range(100):
            if self.script("const one = document.activeElement; return one.matches(arguments[0]) && one.textContent.includes(arguments[1])",
                           selector, text):
                return
            self.press(Keys.TAB)
        raise AssertionError(f"the keyboard does not reach {selector} {text!r}")

    def click(self, selector, text=""):
        self.wait_for(selector, text).click()

    def paste(self, text):
        """Replaces the text of the field that has the focus."""
        self.press("a", holding=[Keys.CONTROL])
        self.driver.execute_cdp_cmd("Input.insertText", {"text": text})

    def show_login(self):
        """Loads the console without a session."""
        self.driver.get(f"{self.origin}/healthz")
        self.script("sessionStorage.clear(); localStorage.clear()")
        self.driver.get(f"{self.origin}/console")
        self.wait_for("input[name=user]")

    def submit_token(self, token):
        self.click("button", "Token")
        self.wait_for("input[name=token]:focus")
        self.paste(token)
        self.press(Keys.ENTER)

    def open(self, page, title):
        """Goes to a page such as `nodes/n1`, and waits until it has loaded."""
        self.script("location.hash = arguments[0]", f"#/{page}")
        self.wait_until_loaded(title)

    def wait_until_loaded(self, title):
        self.wait_for("h1", title)
        self.wait(lambda: not self.texts(".loading"), f"{title} has loaded")

    def run_sql(self, text, explain=False):
        self.click("textarea")
        self.paste(text)
        self.press(Keys.ENTER, holding=[Keys.CONTROL, Keys.SHIFT] if explain else [Keys.CONTROL])
