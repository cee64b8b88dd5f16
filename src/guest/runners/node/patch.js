// The ways in which the runner changes the objects of Node.js.

"use strict";

/**
 * Sets properties, also those that have only a getter.
 * @param {object} target
 * @param {Record<string, unknown>} values
 */
function replace(target, values) {
  for (const [name, value] of Object.entries(values)) {
    Object.defineProperty(target, name, { value, writable: true, configurable: true });
  }
}

/**
 * Routes the calls of a method through `handler`. The method keeps its name and its properties,
 * which `util.promisify` needs. A method that this version of Node.js lacks stays absent.
 * @param {any} target
 * @param {string} name
 * @param {(proceed: (args?: any[]) => any, args: any[]) => unknown} handler
 *   `proceed` calls the original, by default with the same arguments.
 */
function intercept(target, name, handler) {
  if (target[name] === undefined) {
    return;
  }

  const proxy = new Proxy(target[name], {
    apply(original, self, args) {
      const proceed = (newArgs = args) => Reflect.apply(original, self, newArgs);
      return handler(proceed, args);
    },
  });
  replace(target, { [name]: proxy });
}

/**
 * Gives an existing property the value of `prepare()` when the program first reads it.
 * @param {object} target
 * @param {string} name
 * @param {() => unknown} prepare
 */
function replaceLazily(target, name, prepare) {
  if (!(name in target)) {
    return;
  }

  Object.defineProperty(target, name, {
    configurable: true,
    get() {
      const value = prepare();
      replace(target, { [name]: value });
      return value;
    },
    set(value) {
      replace(target, { [name]: value });
    },
  });
}

module.exports = { replace, intercept, replaceLazily };
