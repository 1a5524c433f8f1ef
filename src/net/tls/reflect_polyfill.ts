/**
 * Installs the polyfill that the X.509 library needs while it loads. In a single-file bundle, Bun runs the CommonJS imports
 * of a module after its other imports, so the polyfill needs a module of its own to run first.
 */
import "reflect-metadata";
