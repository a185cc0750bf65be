import { render } from 'preact';
import { App } from './app.tsx';
import './lab.css';

const container = document.getElementById('page');
if (container !== null) render(<App />, container);
